-- The evidence that this database has lost commits. No node starts on it again.
ALTER TABLE raft_node ADD COLUMN lost_commits TEXT;

-- A table in a publication needs a primary key for deletions.
ALTER TABLE raft_snapshot_chunk
    ADD PRIMARY KEY (id, seq),
    DROP CONSTRAINT IF EXISTS raft_snapshot_chunk_id_seq_key;

-- The log also has rejected changes of users, which can contain \u0000.
CREATE OR REPLACE VIEW raft_log_commands AS
SELECT idx, term, coalesce(parsed -> 'command' ->> 'type', 'keyValue') AS command, parsed ->> 'author' AS author,
       to_timestamp((parsed ->> 'timeMs')::bigint / 1000.0) AS time,
       CASE WHEN parsed -> 'command' ->> 'type' = 'alterUser'
            THEN (parsed::jsonb #- '{command,change,credentials,0,secret}'
                                #- '{command,change,credentials,1,secret}'
                                #- '{command,change,token,secret}'
                                #- '{command,change,secret}')::text
            WHEN parsed -> 'command' IS NULL
            THEN json_build_object('timeMs', parsed -> 'timeMs', 'author', parsed -> 'author')::text
            ELSE payload END AS payload
FROM (SELECT idx, term, payload, replace(payload, '\u0000', '\ufffd')::json AS parsed
      FROM raft_log WHERE kind = 'command') AS log;
