"""The subsystems that are served, and their lines of the form `SUBSYSTEM[:NAME] KEY=VALUE ...`."""

from __future__ import annotations

import re
from dataclasses import dataclass

from objstore_core.base.errors import InvalidArgument, OperationNotImplemented

Values = dict[str, str]

DEFAULT_NAME = "_"
_KEYS = {
    "notify_webhook": "endpoint auth_token",
    "notify_kafka": """brokers topic sasl sasl_username sasl_password sasl_mechanism tls
        tls_skip_verify client_tls_cert client_tls_key compression_codec""",
    "notify_amqp": "url exchange exchange_type routing_key durable auto_deleted",
    "notify_nats": """address subject username password token user_credentials nkey_seed tls
        tls_skip_verify tls_handshake_first cert_authority client_cert client_key jetstream""",
    "notify_mqtt": "broker topic username password",
    "identity_ldap": """server_addr server_insecure server_starttls tls_skip_verify lookup_bind_dn
        lookup_bind_password user_dn_search_base_dn user_dn_search_filter group_search_base_dn
        group_search_filter""",
    "identity_openid": """config_url client_id client_secret claim_name claim_prefix claim_userinfo
        role_policy display_name scopes redirect_uri redirect_uri_dynamic""",
}
KEYS = {subsystem: ("enable", *keys.split()) for subsystem, keys in _KEYS.items()}
# These tune MinIO's own queues and connections. Here, events are always queued and confirmed.
_TUNING = {
    "notify_webhook": "queue_dir queue_limit",
    "notify_kafka": """queue_dir queue_limit version tls_client_auth compression_level batch_size
        batch_commit_timeout""",
    "notify_amqp": "queue_dir queue_limit delivery_mode mandatory no_wait publisher_confirms",
    "notify_nats": """queue_dir queue_limit ping_interval streaming_async streaming_cluster_id
        streaming_max_pub_acks_in_flight""",
    "notify_mqtt": "queue_dir queue_limit qos keep_alive_interval reconnect_interval",
    "identity_ldap": "user_dn_attributes",
    "identity_openid": "user_readable_claim user_id_claim",
}
# Keys of features that do not exist here. Scripts often give them as empty or off.
_UNSUPPORTED = re.compile(
    r"client_(cert|key)|internal|immediate|streaming|srv_record_name|vendor|keycloak_\w+"
)
# A shell has removed the quotes, so a value ends only at the next key. In `ou=a, dc=b`, dc is none.
_PAIR = re.compile(r"""(\w+)=(?:"(.*?)"|'(.*?)'|(.*?))(?:\s+(?=\w+=)|$)""")
_DN_ATTRIBUTES = ("c", "cn", "dc", "l", "o", "ou", "st", "uid")
_MAX_LINE_LENGTH = 16_384


@dataclass(frozen=True)
class Section:
    """One target or provider of a subsystem."""

    subsystem: str
    name: str = DEFAULT_NAME

    @classmethod
    def parse(cls, text: str) -> Section:
        """Read `SUBSYSTEM[:NAME]`, and refuse a subsystem that is not served."""
        subsystem, _, name = text.strip().partition(":")
        if subsystem not in KEYS:
            raise OperationNotImplemented(
                f"The subsystem {subsystem[:64]!r} is not supported. There are {', '.join(KEYS)};"
                " use the OBJSTORE_ settings for anything else."
            )
        if not re.fullmatch(r"[\w.-]{0,64}", name, re.ASCII):
            raise InvalidArgument("A name has at most 64 letters, digits and characters from ._-")
        if subsystem == "identity_ldap" and name not in ("", DEFAULT_NAME):
            raise InvalidArgument("A store has one LDAP directory, so identity_ldap takes no name.")
        return cls(subsystem, name or DEFAULT_NAME)

    def __str__(self) -> str:
        return self.subsystem if self.name == DEFAULT_NAME else f"{self.subsystem}:{self.name}"

    @property
    def kind(self) -> str:
        """Such as `webhook` or `ldap`."""
        return self.subsystem.partition("_")[2]

    @property
    def is_identity(self) -> bool:
        """Whether it is an identity source rather than an event target."""
        return self.subsystem.startswith("identity_")

    def variables(self, values: Values) -> Values:
        """The values as the environment variables of an enabled section without a name."""
        names = {"compression_codec": "producer_compression_codec"}
        return {
            f"MINIO_{self.subsystem}_{names.get(key, key)}".upper(): value
            for key, value in (values | {"enable": "on"}).items()
        }

    def read_values(self, text: str) -> Values:
        """`effective` for the pairs of a line."""
        return self.effective(_pairs(text.strip()))

    def effective(self, given: Values) -> Values:
        """The keys that have an effect. One that cannot be honoured is refused by name."""
        values, harmless = {}, ("comment", *_TUNING[self.subsystem].split())
        for key, value in given.items():
            is_unused = _UNSUPPORTED.fullmatch(key) and value.lower() in ("", "off", "false")
            if key in KEYS[self.subsystem]:
                values[key] = value
            elif not (is_unused or key in harmless):
                raise InvalidArgument(f"The key {key[:64]} of {self.subsystem} is not supported.")
        return values

    def render(self, values: Values) -> str:
        """Its line, as `mc admin config get` prints it."""
        pairs = (f'{k}="{v}"' if " " in v else f"{k}={v}" for k, v in values.items())
        return " ".join([str(self), *pairs])


def parse(text: str) -> list[tuple[Section, Values]]:
    """The sections of `mc admin config set`, each with its values."""
    found = []
    for line in map(str.strip, text.split("\n")):
        if line and not line.startswith("#"):
            head, *rest = line.split(maxsplit=1)
            section = Section.parse(head)
            found.append((section, section.read_values("".join(rest))))
    if not found:
        raise InvalidArgument("Name a subsystem, and give its keys as KEY=VALUE.")
    return found


def is_enabled(values: Values) -> bool:
    """What the key `enable` says. By default, it is on."""
    value = values.get("enable", "").lower()
    if value not in ("", "on", "true", "1", "enabled", "off", "false", "0", "disabled"):
        raise InvalidArgument("The key enable must be on or off.")
    return value in ("", "on", "true", "1", "enabled")


def as_values(**given: object) -> Values:
    """Texts and switches as MinIO writes them."""
    return {
        key: ("on" if value else "off") if isinstance(value, bool) else str(value)
        for key, value in given.items()
    }


def _pairs(text: str) -> Values:
    if len(text) > _MAX_LINE_LENGTH:
        raise InvalidArgument(f"A line has at most {_MAX_LINE_LENGTH} characters.")
    values: Values = {}
    position, key = 0, ""
    while position < len(text) or not values:
        if not (match := _PAIR.match(text, position)):
            raise InvalidArgument("Give the keys as KEY=VALUE, on one line.")
        if key and match[1].lower() in _DN_ATTRIBUTES:
            values[key] += f" {match[0].rstrip()}"
        else:
            key = match[1]
            values[key] = match[2] or match[3] or match[4] or ""
        position = match.end()
    return values
