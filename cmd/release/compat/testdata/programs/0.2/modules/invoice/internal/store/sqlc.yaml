# After a change of the queries: go run github.com/sqlc-dev/sqlc/cmd/sqlc@v1.31.1 generate
# They keep to what SQLite and PostgreSQL have in common: $1 parameters, times as bigint microseconds.
version: "2"
sql:
  - engine: postgresql
    schema: migrations
    queries: queries
    gen:
      go:
        package: db
        out: db
        sql_package: database/sql
        emit_prepared_queries: true
