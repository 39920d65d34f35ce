"""A small table that mirrors paused jobs, so that the journal carries them without all jobs."""

from django.db import migrations

# A scheduled slot's job is left out: pausing it does not hold back the next slot.
CREATE = """
CREATE TABLE job_pause (
    family text NOT NULL,
    key text NOT NULL,
    subject text NOT NULL,
    detail jsonb NOT NULL,
    PRIMARY KEY (family, key)
);
CREATE FUNCTION mirror_job_pause() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF OLD.state = 'paused' THEN
        DELETE FROM job_pause WHERE family = OLD.family AND key = OLD.key;
    ELSIF NEW.key NOT LIKE 'slot:%' THEN
        INSERT INTO job_pause VALUES (NEW.family, NEW.key, NEW.subject, NEW.detail)
        ON CONFLICT DO NOTHING;
    END IF;
    RETURN NULL;
END
$$;
CREATE TRIGGER pause_update AFTER UPDATE OF state ON job FOR EACH ROW
    WHEN ((OLD.state = 'paused') <> (NEW.state = 'paused')) EXECUTE FUNCTION mirror_job_pause();
CREATE TRIGGER pause_delete AFTER DELETE ON job FOR EACH ROW
    WHEN (OLD.state = 'paused') EXECUTE FUNCTION mirror_job_pause();
INSERT INTO job_pause
SELECT family, key, subject, detail FROM job WHERE state = 'paused' AND key NOT LIKE 'slot:%';
"""
DROP = "DROP FUNCTION mirror_job_pause CASCADE; DROP TABLE job_pause"


class Migration(migrations.Migration):
    dependencies = [
        ("jobs", "0007_journal_placement"),
    ]

    operations = [migrations.RunSQL([(CREATE, None)], DROP)]
