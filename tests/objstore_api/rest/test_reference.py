"""The API reference has a summary and valid examples for every operation, and is built once."""

from unittest.mock import patch

import pytest
from django.test import Client
from drf_spectacular.generators import SchemaGenerator
from jsonschema import Draft4Validator

from objstore_api.rest.reference.example_builder import load_examples, operations

JSON = "application/json"
URL = "/api/v1/schema/?format=json"


@pytest.fixture(scope="module")
def document(site):
    return Client().get(URL).json()


def json_schema(schema):
    """OpenAPI 3.0's dialect as JSON Schema that refuses unknown fields, as the API does."""
    if isinstance(schema, list):
        return [json_schema(one) for one in schema]
    if not isinstance(schema, dict):
        return schema
    converted = {name: json_schema(value) for name, value in schema.items()}
    if "properties" in schema:
        converted.setdefault("additionalProperties", False)
    return {"anyOf": [{"type": "null"}, converted]} if schema.get("nullable") else converted


def test_every_operation_has_a_short_summary_that_says_what_it_does(document):
    summaries = {one["operationId"]: one.get("summary", "") for one in operations(document)}

    assert not {
        name: text
        for name, text in summaries.items()
        if not 0 < len(text) <= 80 or text.startswith(("The ", "A ", "An ", "What ", "Least role"))
    }


def test_every_section_has_operations(document):
    used = {tag for one in operations(document) for tag in one["tags"]}

    assert {tag["name"] for tag in document["tags"]} <= used


def test_every_json_body_has_an_example_that_fits_its_schema(document):
    components, faults = json_schema(document["components"]), []
    for operation in operations(document):
        for body in (operation.get("requestBody", {}), *operation["responses"].values()):
            if media := body.get("content", {}).get(JSON):
                examples = [one["value"] for one in media.get("examples", {}).values()]
                examples += [media["example"]] if "example" in media else []
                schema = Draft4Validator(json_schema(media["schema"]) | {"components": components})
                errors = [error.message for one in examples for error in schema.iter_errors(one)]
                if errors or not examples:
                    faults.append(f"{operation['operationId']}: {errors or 'no example'}")

    assert not faults, "\n".join(["See objstore_api/rest/reference/examples.", *faults])


def test_no_example_names_an_operation_or_field_that_does_not_exist(document):
    written, schemas = load_examples(), document["components"]["schemas"]
    names = {one["operationId"] for one in operations(document)}

    assert not written["requests"].keys() - names
    for name in written["responses"].keys() - names:
        assert not written["responses"][name].keys() - schemas[name]["properties"].keys(), name


def test_the_examples_of_everyday_operations_work_as_they_are(document, operator):
    operator.put("buckets/reports", expect=201)
    operator.put("buckets/photos", expect=201)
    operator.put("buckets/photos/objects/2026/cat.jpg", b"cat")
    settings = "tags acl cors encryption lifecycle policy public-access storage versioning website"
    settings += " object-lock object-tags/{key} object-legal-hold/{key} object-retention/{key}"
    collections = "tenants users access-keys tokens console-accounts iam/groups iam/policies"
    collections += " explain presign uploads batch buckets/{bucket}/lifecycle/dry-run"
    steps = [("put", f"buckets/{{bucket}}/{name}") for name in settings.split()]

    for method, path in steps + [("post", name) for name in collections.split()]:
        media = document["paths"][f"/api/v1/{path}"][method]["requestBody"]["content"][JSON]
        target = path.format(bucket="photos", key="2026/cat.jpg")
        response = operator.request(method.upper(), target, media["example"])
        assert response.status_code < 300, (path, response.content)


def test_the_document_is_built_once_for_all_formats(document):
    with patch.object(SchemaGenerator, "get_schema", side_effect=AssertionError("built again")):
        again, as_yaml = Client().get(URL), Client().get("/api/v1/schema/")

    assert again.json() == document
    assert as_yaml.text.startswith("openapi: 3")
    assert as_yaml["Content-Type"] == "application/vnd.oai.openapi; charset=utf-8"


def test_a_client_that_has_the_document_does_not_download_it_again(site):
    client = Client(headers={"Accept-Encoding": "gzip"})
    first = client.get(URL)

    assert first["Content-Encoding"] == "gzip"
    assert client.get(URL, headers={"If-None-Match": first["ETag"]}).status_code == 304
