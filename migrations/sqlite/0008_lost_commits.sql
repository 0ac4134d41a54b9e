-- The evidence that this database has lost commits. No node starts on it again.
ALTER TABLE raft_node ADD COLUMN lost_commits TEXT;
