-- migrate:up
PRAGMA foreign_keys = ON;
CREATE TABLE wider(id INTEGER PRIMARY KEY, name TEXT);
INSERT INTO wider SELECT id, '' FROM users;
DROP TABLE users;
ALTER TABLE wider RENAME TO users;
-- migrate:down
