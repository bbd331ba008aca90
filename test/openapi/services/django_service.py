"""A Django REST framework service with default settings. Usage: python django_service.py PORT"""

import sys
import time

import django
from django.conf import settings
from django.core.management import call_command

settings.configure(
    ALLOWED_HOSTS=["127.0.0.1"],
    INSTALLED_APPS=["django.contrib.auth", "django.contrib.contenttypes", "rest_framework"],
    MIDDLEWARE=["django.middleware.common.CommonMiddleware"],
    ROOT_URLCONF=__name__,
    SECRET_KEY="test",
)
django.setup()  # REST framework reads the settings when it is imported

from django.http import HttpResponse, StreamingHttpResponse
from django.urls import path
from rest_framework import parsers, routers, serializers, viewsets
from rest_framework.decorators import action
from rest_framework.response import Response
from rest_framework.schemas import get_schema_view
from rest_framework.schemas.openapi import AutoSchema

from record import PDF, record


class Parameters(AutoSchema):
    """Declares string parameters, given as NAME=LOCATION. The generator cannot infer them."""

    def __init__(self, **locations):
        super().__init__()
        self.locations = locations

    def get_filter_parameters(self, path, method):
        locations = self.locations if method == "GET" else {}
        return [{"name": name, "in": at, "schema": {"type": "string"}} for name, at in locations.items()]


class Party(serializers.Serializer):
    name = serializers.CharField()
    tenantId = serializers.CharField()


class Order(serializers.Serializer):
    customer = Party()
    recipients = Party(many=True)


class Upload(serializers.Serializer):
    tenantId = serializers.CharField()
    file = serializers.FileField()


class Users(viewsets.ViewSet):
    lookup_field = "name"
    schema = Parameters(tenantId="query")

    def retrieve(self, request, name, format=None):
        return Response(record("GET /users/{name}", request.GET.getlist("tenantId"), name=name))

    @action(detail=False, url_path="me")
    def current(self, request, format=None):
        return Response(record("GET /users/me", []))

    @action(detail=True)
    def salary(self, request, name, format=None):
        return Response(record("GET /users/{name}/salary", [], name=name))

    @action(detail=True, schema=Parameters(TenantId="header"))
    def report(self, request, name, format=None):
        record("GET /users/{name}/report", [request.headers.get("TenantId")], name=name)
        return HttpResponse(PDF, content_type="application/pdf")


class Orders(viewsets.GenericViewSet):
    serializer_class = Order
    schema = Parameters(TenantId="query", status="query")

    def list(self, request, format=None):
        return Response(record("GET /orders", request.GET.getlist("TenantId"), query=request.GET))

    def create(self, request, format=None):
        Order(data=request.data).is_valid(raise_exception=True)
        parties = [request.data["customer"], *request.data["recipients"]]
        record("POST /orders", [party["tenantId"] for party in parties], body=request.data)
        return Response(status=303, headers={"Location": "/orders/1"})


class Files(viewsets.GenericViewSet):
    serializer_class = Upload
    parser_classes = [parsers.MultiPartParser]

    def create(self, request, format=None):
        Upload(data=request.data).is_valid(raise_exception=True)
        file = request.FILES["file"]
        return Response(record("POST /files", request.POST.getlist("tenantId"), file=file.read(), name=file.name, form=request.POST))


class Events(viewsets.ViewSet):
    schema = Parameters(tenantId="query")

    def list(self, request, format=None):
        def ticks():
            while True:
                yield "data: tick\n\n"
                time.sleep(0.2)

        record("GET /events", request.GET.getlist("tenantId"))
        return StreamingHttpResponse(ticks(), content_type="text/event-stream")


router = routers.DefaultRouter()  # also serves each route with a format suffix, such as .json
for prefix, views in {"users": Users, "orders": Orders, "files": Files, "events": Events}.items():
    router.register(prefix, views, basename=prefix)
urlpatterns = [path("openapi", get_schema_view(title="Shop", version="1")), *router.urls]

call_command("runserver", sys.argv[1], use_reloader=False)
