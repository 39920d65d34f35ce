"""A change of a bucket reaches the cached views of its Swift segment containers."""

from django.db import migrations

# `migrate` replaces the function with that of sql/ when it ends.
CREATE = """
CREATE OR REPLACE FUNCTION revise_segment_buckets() RETURNS trigger LANGUAGE plpgsql
    AS 'BEGIN RETURN NULL; END';
CREATE OR REPLACE TRIGGER revise_segment_buckets AFTER INSERT OR DELETE OR UPDATE ON bucket
    FOR EACH ROW EXECUTE FUNCTION revise_segment_buckets();
"""


class Migration(migrations.Migration):
    dependencies = [("buckets", "0010_namespace")]

    operations = [migrations.RunSQL([CREATE], "DROP FUNCTION revise_segment_buckets CASCADE")]
