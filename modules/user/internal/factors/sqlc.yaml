# Go code for the queries: `make generate`. They keep to what SQLite and PostgreSQL have in common.
version: "2"
sql:
  - engine: postgresql
    schema: ../store/migrations
    queries: queries.sql
    gen:
      go:
        package: db
        out: db
        sql_package: database/sql
        omit_unused_structs: true
