import os

SECRET_KEY = "only-for-this-test"
INSTALLED_APPS = ["django.contrib.contenttypes", "django.contrib.auth", "family"]
DATABASES = {
    "default": {
        "ENGINE": "libsql.db.backends.sqlite3",
        "NAME": f"{os.environ['DATABASE_URL']}?authToken={os.environ['DATABASE_TOKEN']}",
    }
}
