from django.db import migrations

CREATE = """
CREATE TYPE quota AS (scope text, id uuid, revision bigint, bytes bigint, objects bigint);
CREATE TABLE quota_bound (
    id uuid PRIMARY KEY,
    revision bigint NOT NULL,
    bytes bigint NOT NULL,
    objects bigint NOT NULL,
    counted timestamptz NOT NULL
) WITH (fillfactor = 20);
"""


class Migration(migrations.Migration):
    dependencies = [("objects", "0009_legal_hold_time")]

    operations = [migrations.RunSQL(CREATE, "DROP TABLE quota_bound; DROP TYPE quota CASCADE")]
