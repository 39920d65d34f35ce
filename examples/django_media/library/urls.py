"""The example's only page."""

from django.urls import path

from . import views

urlpatterns = [path("", views.index)]
