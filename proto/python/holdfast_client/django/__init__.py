"""A backend for Django Tasks, and the application that has `holdfast_worker`. Its manual is docs/django.md."""

from ._backend import Backend

__all__ = ["Backend"]
