-- Checks the permission for CONFIG GET. Unlike an attempt, this adds no entry to the ACL log.
-- KEYS, ARGV: none.
-- Returns 1 if the user has the permission; otherwise, 0. Fails if the server has no such command.
return redis.acl_check_cmd('CONFIG', 'GET', 'appendfsync') and 1 or 0
