"""Sends GraphQL requests as an `Api` user."""


def send(api, query, *, headers=None, **variables):
    """The response's status and document."""
    response = api.post("/graphql", {"query": query, "variables": variables}, headers=headers)
    return response.status_code, response.json()


def data(api, query, **variables):
    status, document = send(api, query, **variables)
    assert (status, document.get("errors")) == (200, None)
    return document["data"]


def codes(api, query, **variables):
    """The codes of the errors, if there are any."""
    errors = send(api, query, **variables)[1].get("errors", [])
    return [error["extensions"]["code"] for error in errors]


def in_bucket(name, selection):
    return f'{{ bucket(name: "{name}") {{ {selection} }} }}'


def of_bucket(api, name, selection):
    """The value of the selection's only field."""
    (value,) = data(api, in_bucket(name, selection))["bucket"].values()
    return value
