-- A restore to an earlier time keeps later locks, and the locked versions that were written since.

INSERT INTO incoming
SELECT t.*, true, true FROM later.version t
 WHERE later.is_locked(t.lock_hold, t.lock_until) AND NOT EXISTS (SELECT FROM version v WHERE v.id = t.id);

INSERT INTO incoming
SELECT result.*, false, false
  FROM version v JOIN later.version t USING (id),
  jsonb_populate_record(NULL::version, to_jsonb(v) || successive_retention(to_jsonb(v), to_jsonb(t), (SELECT trusted_time(now())))
      || CASE WHEN t.lock_hold THEN jsonb_build_object('lock_hold', true, 'hold_changed_at', t.hold_changed_at)
              ELSE '{}' END) result
 WHERE later.is_locked(t.lock_hold, t.lock_until)
   AND (result.lock_mode, result.lock_until, result.lock_hold) IS DISTINCT FROM (v.lock_mode, v.lock_until, v.lock_hold);
