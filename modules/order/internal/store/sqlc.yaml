# Go code for the queries: `go generate ./...`. The queries keep to what SQLite and PostgreSQL have in common, so that the
# code made for one runs on both: $1 parameters, times as bigint microseconds, no types that one of them lacks.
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
