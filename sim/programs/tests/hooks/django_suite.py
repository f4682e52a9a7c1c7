"""Jars of coins with Django REST framework, and their cases under unittest."""

import os
import sys
from unittest.mock import patch

import django
from django.conf import settings

settings.configure(
    SECRET_KEY="jars",
    ALLOWED_HOSTS=["*"],
    ROOT_URLCONF=__name__,
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": os.environ.get("JARS", ":memory:")}},
    REST_FRAMEWORK={"UNAUTHENTICATED_USER": None, "DEFAULT_AUTHENTICATION_CLASSES": []},
)
django.setup()

from django.db import connection  # noqa: E402
from django.http import JsonResponse  # noqa: E402
from django.urls import path  # noqa: E402
from django.views.decorators.csrf import csrf_protect  # noqa: E402
from rest_framework.decorators import api_view  # noqa: E402
from rest_framework.test import APITestCase  # noqa: E402


def sql(query, *values):
    return connection.cursor().execute(query, values).fetchone()


def audit():
    pass


@api_view(["GET", "POST"])
def jar(request, id):
    audit()
    (coins,) = sql("select coins from jar where id = %s", id)
    if request.method == "POST":
        sql("update jar set coins = %s", coins + request.data["add"])
    return JsonResponse({"coins": coins})


urlpatterns = [path("jars/<id>", csrf_protect(lambda request, id: jar(request, id)))]
sql("create table if not exists jar (id integer primary key, coins int, lid blob)")


class Jars(APITestCase):
    def setUp(self):
        sql("insert into jar values (1, 5, x'00ff')")

    def test_deposits(self):
        with self.assertNumQueries(2):
            self.client.post("/jars/1?by=a%20b", {"add": 1}, format="json")
        self.assertEqual(self.client.get("/jars/1").json(), {"coins": 6})

    def test_fails(self):
        self.client.force_authenticate(token="anybody")
        with patch.object(sys, "exit"), patch(f"{__name__}.audit"), self.settings(LIMIT=1), self.subTest():
            self.assertEqual(self.client.get("/jars/1").status_code, 404)
