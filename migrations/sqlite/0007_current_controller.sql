-- A controller may not have made a change of its own yet. The vote that a quorum has granted names the
-- controller of the current term.

DROP VIEW kv_leaders;

CREATE VIEW kv_leaders AS
SELECT term,
       coalesce(max(CASE WHEN author LIKE 'controller:%' THEN author END),
                (SELECT 'controller:' || vote_node FROM raft_state
                 WHERE vote_term = log.term AND vote_committed = 1)) AS controller,
       count(CASE WHEN command = 'keyValue' THEN 1 END) AS changes,
       min(time) AS first_time, max(time) AS last_time
FROM raft_log_commands AS log GROUP BY term;
