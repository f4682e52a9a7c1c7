"""Numbers in SQLite. The argument `create` makes the table; others are those of manage.py."""

# mypy: disable-error-code="import-not-found, import-untyped"

import sys

from django.conf import settings
from django.core.management import execute_from_command_line
from django.db import connection
from django.http import HttpRequest, HttpResponse
from django.urls import path

settings.configure(
    ALLOWED_HOSTS=["*"],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "/srv/data/numbers.sqlite3"}},
    ROOT_URLCONF=__name__,
    SECRET_KEY="only for this example",
    TIME_ZONE="UTC",
)


def number(request: HttpRequest, key: str) -> HttpResponse:
    with connection.cursor() as cursor:
        if request.method == "PUT":
            # By default SQLite does not sync the removal of its journal, so a power cut can undo the last commit.
            cursor.execute("pragma synchronous = extra")
            cursor.execute("replace into numbers values (%s, %s)", [key, request.body.decode()])
            return HttpResponse(status=204)
        row = cursor.execute("select value from numbers where key = %s", [key]).fetchone()
        return HttpResponse(row[0]) if row else HttpResponse(status=404)


urlpatterns = [path("numbers/<key>", number)]

if sys.argv[1:] == ["create"]:
    connection.cursor().execute("create table numbers (key text primary key, value text not null)")
else:
    execute_from_command_line()
