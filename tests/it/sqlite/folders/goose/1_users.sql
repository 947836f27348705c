-- +goose Up
CREATE TABLE users(id);

-- +goose Down
DROP TABLE users;
