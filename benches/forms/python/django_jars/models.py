from django.db import models


class Jar(models.Model):
    name = models.TextField()
    coins = models.IntegerField()

    class Meta:
        db_table = "jars"


class Note(models.Model):
    text = models.TextField()

    class Meta:
        db_table = "notes"
