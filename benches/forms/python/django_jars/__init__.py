"""The application in Django, where `save()` writes every field."""
