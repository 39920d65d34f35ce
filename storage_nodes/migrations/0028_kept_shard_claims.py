"""Workers up to 0.5.0 do not know `kept_shard`, so they get no job that could replace its files.

Neither do they take a snapshot of the journal, which would lack its rows.
"""

from django.db import migrations

# Later workers set `objstore.protects_kept_files` in the statement that claims a job.
CREATE = """
CREATE FUNCTION defer_outdated_claim() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF NOT EXISTS (SELECT FROM kept_shard
                    WHERE NEW.family <> 'repair' OR segment_id::text = NEW.subject) THEN
        RETURN NEW;
    END IF;
    UPDATE job SET run_at = statement_timestamp() + interval '5 s', sent_at = NULL, changed = now(),
           last_error = 'A recovery kept files in place, so this job needs a worker of 0.6.0 or later.'
     WHERE id = OLD.id;
    RETURN NULL;
END
$$;
CREATE TRIGGER outdated_claim BEFORE UPDATE OF token ON job FOR EACH ROW
    WHEN (NEW.token <> OLD.token
          AND (NEW.family IN ('repair', 'scrub', 'drain', 'rebalance')
               OR NEW.family = 'journal' AND NEW.subject = 'snapshot')
          AND current_setting('objstore.protects_kept_files', true) IS DISTINCT FROM 'on')
    EXECUTE FUNCTION defer_outdated_claim();
"""
DROP = "DROP FUNCTION defer_outdated_claim CASCADE"


class Migration(migrations.Migration):
    dependencies = [("storage_nodes", "0027_kept_shard"), ("jobs", "0008_job_pause")]

    operations = [migrations.RunSQL([(CREATE, None)], DROP)]
