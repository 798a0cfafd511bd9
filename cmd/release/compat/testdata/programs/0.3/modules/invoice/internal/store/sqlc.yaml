# go generate runs sqlc with this file. Write queries that both SQLite and PostgreSQL accept, with $1 parameters.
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
