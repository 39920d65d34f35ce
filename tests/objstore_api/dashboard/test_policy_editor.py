"""Warnings, the builder, and decisions on policies that are not saved."""

import json

import pytest

from tests.support.console import save
from tests.support.in_process.logins import logged_in
from tests.support.in_process.objects import allow, put


@pytest.fixture
def ui(api):
    return logged_in(api)


def text_of(*statements):
    return json.dumps({"Version": "2012-10-17", "Statement": statements}, indent=2)


@pytest.mark.parametrize(
    ("action", "resource", "warning"),
    [
        ("GetObject", "photos", "applies to objects"),
        ("listbucket", "photos/*", "applies to a bucket"),
        ("PutBucketObjectLockConfiguration", "photos/*", "applies to a bucket"),
        ("ListAllMyBuckets", "photos", "applies to the resource *"),
        ("GetObjekt", "photos/*", "no action s3:GetObjekt"),
        ("GetObject", "photos/* ", "white space"),
        ("GetObject", "photos*", None),
        ("Get*", "photos", None),
        ("ListBucket", "${aws:PrincipalTag/team}", None),
        ("ListAllMyBuckets", "*", None),
    ],
)
def test_an_action_must_fit_one_of_its_resources(api, action, resource, warning):
    document = json.loads(text_of(allow(action, resource=resource)))
    found = api.post("policy-check", {"kind": "identity", "document": document}).json()["warnings"]
    assert [warning in one["message"] for one in found] == ([True] if warning else [])


def test_findings_name_their_line(ui, api, bucket):
    def check(text, kind="bucket", client=ui):
        given = {"kind": kind, "bucket": bucket if kind == "bucket" else "", "text": text}
        return [
            (one["line"], one["is_error"])
            for one in client.post("/ui/policy/check/", given).json()["findings"]
        ]

    arns = (
        api.new_user().user.arn,
        f"arn:aws:iam::{api.tenant.name}:user/x",
        "arn:aws:iam::y:root",
    )
    text = text_of(*(allow("GetObject", Principal={"AWS": arn}) for arn in arns))
    assert check(text) == [(15, False), (25, False)]
    assert check(text, client=logged_in(api.new_user(role="tenant_user"))) == []
    assert check(text.replace("GetObject", "Get")) == [(5, True)]
    assert check('\n{\n"a" 1}') == [(3, True)]
    assert check(" ") == []
    inline = f'{{"a": {text_of(allow("*"))},\n"b": {text_of(allow("GetObject", resource="b"))}}}'
    assert check(inline, "inline") == [(17, False)]


def test_built_statements_keep_the_text_and_take_effect(ui, api, bucket):
    user, text = api.new_user(), ""
    for key in ("docs/a", "docs/private/a", "other"):
        put(api, bucket, key)
    given = {"kind": "bucket", "bucket": bucket, "principal": user.user.name, "actions": "download"}
    for effect, prefix in (("Allow", "docs"), ("Deny", "docs/private")):
        given |= {"effect": effect, "prefix": prefix, "text": text}
        text = ui.post("/ui/policy/build/", given).json()["text"]
    save(ui, f"/ui/buckets/{bucket}/policy/", part="policy", text=text)
    keys = ("docs/a", "docs/private/a", "other")
    assert [user.s3("GET", f"/{bucket}/{key}").status for key in keys] == [200, 403, 403]
    for wrong in ({"text": "{"}, {"principal": "nobody"}, {"actions": "list"}, {"actions": []}):
        assert ui.post("/ui/policy/build/", given | wrong).json().keys() == {"error"}


@pytest.mark.parametrize(("depth", "is_refused"), [(32, False), (33, True), (5000, True)])
def test_a_deeply_nested_text_is_not_indented(ui, api, bucket, depth, is_refused):
    given = {"kind": "bucket", "bucket": bucket, "effect": "Allow", "actions": "download"}
    text = '{"Id": ' + "[" * (depth - 1) + "]" * (depth - 1) + "}"

    answer = ui.post(
        "/ui/policy/build/", given | {"principal": api.new_user().user.name, "text": text}
    )

    assert answer.json().keys() == {"error" if is_refused else "text"}
    assert ("nested too deeply" in str(answer.json())) == is_refused


def test_explain_uses_unsaved_text_and_saves_nothing(ui, api, bucket):
    user = api.new_user(allow("PutObject", Effect="Deny"))
    request = {"action": "s3:PutObject", "key": "a", "bucket": bucket}
    granting, of_bucket = text_of(allow("PutObject")), f"/ui/buckets/{bucket}/policy/explain/"

    def is_allowed(url="/ui/policy/explain/", **given):
        return ui.post(url, request | given).context["decision"]["allowed"]

    assert is_allowed(of_bucket, text=text_of(allow("PutObject", Principal="*")))
    assert not is_allowed(of_bucket, text="")
    assert is_allowed(document=granting)
    assert not is_allowed(document=text_of(allow("GetObject")))
    assert is_allowed(user=user.user.name, policy=granting, inline_policies="")
    assert not is_allowed(user=user.user.name, inline_policies=f'{{"p": {granting}}}')
    assert user.s3("PUT", f"/{bucket}/a", b"x").status == 403
    assert "not valid JSON" in ui.post(of_bucket, request | {"text": "{"}).text

    deny = {"no": json.loads(text_of(allow("PutObject", Effect="Deny")))}
    api.post("iam/groups", {"name": "g", "members": [user.user.name], "inline_policies": deny})
    assert not is_allowed(user=user.user.name, policy=granting, inline_policies="")


def test_warnings_are_repeated_after_saving(ui):
    document = text_of(allow("GetObject", resource="photos"))
    assert "fits none" in save(ui, "/ui/access/policies/new/", name="p", document=document).text


def test_pasted_text_is_accepted_or_its_stray_character_is_named(ui):
    def check(text):
        return ui.post("/ui/policy/check/", {"kind": "identity", "text": text}).json()["findings"]

    text = text_of(allow("GetObject", Resource="arn:aws:s3:*:*:photos/*"))
    assert check("\ufeff" + text.replace("\n", "\r\n")) == []
    assert "no-break space" in check(text.replace("  ", "\xa0 "))[0]["message"]
    assert "quotation mark" in check(text.replace('"Allow"', "\u201cAllow\u201d"))[0]["message"]
