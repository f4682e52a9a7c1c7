"""A service of Django with its suite. Sessions are in Redis, requests have to be secure, and each jar is a special table.

`CACHE` is the URL of its cache, which is otherwise in memory.
"""

import os

import django
from django.conf import settings
from django.core.servers.basehttp import run
from django.core.wsgi import get_wsgi_application
from django.db import connection
from django.http import HttpRequest, JsonResponse
from django.test import TestCase
from django.urls import path

CACHE = os.environ.get("CACHE", "")
BACKEND = "redis.RedisCache" if CACHE else "locmem.LocMemCache"

settings.configure(
    SECRET_KEY="jars",
    ALLOWED_HOSTS=["*"],
    ROOT_URLCONF=__name__,
    DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "HOST": "db", "NAME": "postgres", "USER": "keeper"}},
    CACHES={"default": {"BACKEND": f"django.core.cache.backends.{BACKEND}", "LOCATION": CACHE}},
    SESSION_ENGINE="django.contrib.sessions.backends.cache",
    SECURE_SSL_REDIRECT=True,
    SECURE_PROXY_SSL_HEADER=("HTTP_X_SCHEME", "tls"),
    MIDDLEWARE=[
        "django.middleware.security.SecurityMiddleware",
        "django.middleware.csrf.CsrfViewMiddleware",
        "django.contrib.sessions.middleware.SessionMiddleware",
    ],
)
django.setup()

JARS = ["split", "seen", "elder", "private"]


def as_tenant(tenant: str, query: str) -> list[tuple[int]]:
    with connection.cursor() as cursor:
        cursor.execute(f"set jars.tenant = %s; {query}", [tenant])
        rows: list[tuple[int]] = cursor.fetchall()
        cursor.execute("reset jars.tenant")
        return rows


def deposit(request: HttpRequest, jar: str) -> JsonResponse:
    if "tenant" not in request.session:
        return JsonResponse({}, status=403)
    [(coins,)] = as_tenant(request.session["tenant"], f"select coins from {jar}")
    as_tenant(request.session["tenant"], f"update {jar} set coins = {coins + 1} returning 1")
    return JsonResponse({"coins": coins + 1})


urlpatterns = [path(jar, deposit, {"jar": jar}) for jar in JARS]


class Jars(TestCase):  # type: ignore[misc]
    def test_deposits(self) -> None:
        session = self.client.session
        session["tenant"] = "eve"
        session.save()
        for table in ["split", "seen", "heir", "private"]:
            as_tenant("eve", f"insert into {table} values (1) returning 1")
        for jar in JARS:
            self.assertEqual(self.client.post(f"/{jar}", secure=True).json(), {"coins": 2})


if __name__ == "__main__":
    run("0.0.0.0", 8000, get_wsgi_application(), threading=True)
