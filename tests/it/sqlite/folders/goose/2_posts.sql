-- +goose Up
CREATE TABLE posts(id);

-- +goose Down
DROP TABLE posts;
