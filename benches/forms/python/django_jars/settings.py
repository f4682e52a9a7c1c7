SECRET_KEY = "the key of this application"
ALLOWED_HOSTS = ["*"]
INSTALLED_APPS = ["django_jars"]
ROOT_URLCONF = "django_jars.urls"
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "jars.db", "OPTIONS": {"timeout": 30}}}
