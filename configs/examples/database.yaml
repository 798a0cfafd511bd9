# A node that runs user and order, with their data on PostgreSQL. Any number of nodes can use this file:
#   holon run --config configs/examples/database.yaml
# docs/database.md describes the full setup.
modules: [user, order]

# the gossip address of any other node
join: [127.0.0.1:7946]

# Put the password, if there is one, into ~/.pgpass. If the server is on another machine, its certificate is verified.
database: postgres://holon@127.0.0.1:5432/holon
