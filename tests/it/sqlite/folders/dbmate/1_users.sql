-- migrate:up
CREATE TABLE users(id INTEGER PRIMARY KEY);
CREATE TABLE posts(user REFERENCES users ON DELETE CASCADE);
INSERT INTO users VALUES(1), (2);
INSERT INTO posts VALUES(1), (2);
-- migrate:down
