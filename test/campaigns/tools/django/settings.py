import os

SECRET_KEY = "only-for-this-test"
INSTALLED_APPS = ["django.contrib.contenttypes", "django.contrib.auth", "family"]
DATABASES = {
    "default": {
        # The test writes the guide's backend to family/base.py.
        "ENGINE": "family",
        "NAME": f"{os.environ['DATABASE_URL']}?authToken={os.environ['DATABASE_TOKEN']}",
    }
}
