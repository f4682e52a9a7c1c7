from django.db.models import F
from django.http import HttpRequest, JsonResponse
from django.shortcuts import get_object_or_404
from django.urls import path
from form import FORM

from .models import Jar, Note


def rename(request: HttpRequest, pk: int) -> JsonResponse:
    jar = get_object_or_404(Jar, pk=pk)
    jar.name = request.POST["name"]
    jar.save(update_fields=["name"] if FORM["twin"] else None)
    return JsonResponse({"ok": True})


def deposit(request: HttpRequest, pk: int) -> JsonResponse:
    Jar.objects.filter(pk=pk).update(coins=F("coins") + int(request.POST["amount"]))
    return JsonResponse({"ok": True})


def show(request: HttpRequest, pk: int) -> JsonResponse:
    jar = get_object_or_404(Jar, pk=pk)
    return JsonResponse({"name": jar.name, "coins": jar.coins})


def notes(request: HttpRequest) -> JsonResponse:
    if request.method == "POST":
        Note.objects.create(text=request.POST["text"])
        return JsonResponse({"ok": True})
    return JsonResponse([note.text for note in Note.objects.order_by("pk")], safe=False)


urlpatterns = [
    path("jars/<int:pk>/name", rename),
    path("jars/<int:pk>/deposits", deposit),
    path("jars/<int:pk>", show),
    path("notes", notes),
]
