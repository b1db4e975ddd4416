"""The failing job as a task of Django."""

import django
import failing
from django.conf import settings
from django.tasks import task

settings.configure(
    INSTALLED_APPS=["holdfast_client.django"],
    TASKS={"default": {"BACKEND": "holdfast_client.django.Backend", "OPTIONS": {"prefix": "django/"}}},
)
django.setup()


@task
def fail(text):
    failing.fail(text)
