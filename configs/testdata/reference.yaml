# Every setting of a node, with its default, commented out: this file changes nothing. It is generated.
# A setting is taken from the first of these that names it: flag, HOLON_* variable, file, default.

# modules this node runs, as a comma or YAML list; all means every one, and none waits for holon move
# --modules, HOLON_MODULES
#modules: all

# name of this node in the cluster; empty derives one from the host and the modules
# --name, HOLON_NAME
#name: ""

# nodes of the cluster to join, as host or host:port of their gossip, as a comma or YAML list; empty starts a new cluster
# --join, HOLON_JOIN
#join: []

# start with new data files also when no node of join answers; for the first node of a cluster whose nodes all have the same join
# --start-alone, HOLON_START_ALONE
#start_alone: false

# name of the cluster for people; the start-up block shows it instead of the id
# --cluster, HOLON_CLUSTER
#cluster: ""

# where nodes of other machines reach this one: auto, an IP address, an interface, a network such as 10.0.0.0/8, or a host name; empty means auto if join names another machine, else loopback
# --listen, HOLON_LISTEN
#listen: ""

# file with this node's certificate and key and the cluster's authority, or a folder with tls.crt, tls.key, ca.crt and gossip.key; empty means those that the data dir has
# --bundle, HOLON_BUNDLE
#bundle: ""

# random secret that all nodes share instead of tokens or bundles; holon cluster secret prints one; during a rotation several, separated by commas or lines
# --cluster-secret, HOLON_CLUSTER_SECRET, HOLON_CLUSTER_SECRET_FILE
#cluster_secret: ""

# host or IP address by which other nodes reach this one; empty means that of gossip.addr and node.addr
# --advertise, HOLON_ADVERTISE
#advertise: ""

# accept nodes without a certificate too, over unencrypted connections; only for networks where every machine is trusted
# --insecure-network, HOLON_INSECURE_NETWORK
#insecure_network: false

# encode calls inside this process too and run each write function twice, to find what would break between two nodes or on a database server
# --strict, HOLON_STRICT
#strict: false

# PEM file of your own certificate authorities, for HTTPS to services, health checks and issuers of tokens; those of the system are trusted too
# --ca-file, HOLON_CA_FILE
#ca_file: ""

# how long a stopping node still serves while /readyz says 503, for a load balancer to notice; up to 10m
# --lb-grace, HOLON_LB_GRACE
#lb_grace: 0s

# modules of which a version that fails clearly more than another loses this node's calls, as a comma or YAML list; see holon canary ls
# --guarded-modules, HOLON_GUARDED_MODULES
#guarded_modules: []

# use the variables PORT and DATABASE_URL of a hosting platform where http.addr and database are not set; if you set it to false, there is no warning of them
# --platform-variables, HOLON_PLATFORM_VARIABLES
#platform_variables: false

http:
  # where the public API listens, on nodes that run the gateway
  # --http-addr, HOLON_HTTP_ADDR
  #addr: 127.0.0.1:8080

  redirect:
    # where a gateway with TLS redirects plain HTTP to HTTPS, usually :80; empty means off
    # --http-redirect-addr, HOLON_HTTP_REDIRECT_ADDR
    #addr: ""

gossip:
  # gossip address, where other nodes find this one, TCP and UDP; --join names its port
  # --gossip-addr, HOLON_GOSSIP_ADDR
  #addr: 127.0.0.1:7946
  # file with the key that seals gossip, for a bundle without one; holon cluster secret prints one; during a rotation several, one on each line
  # --gossip-key-file, HOLON_GOSSIP_KEY_FILE
  #key_file: ""
  # port that NAT forwards to gossip.addr, TCP and UDP; 0 means the same port
  # --gossip-advertise-port, HOLON_GOSSIP_ADVERTISE_PORT
  #advertise_port: 0

node:
  # where other nodes reach the modules of this one
  # --node-addr, HOLON_NODE_ADDR
  #addr: 127.0.0.1:7947
  # port that NAT forwards to node.addr; 0 means the same port
  # --node-advertise-port, HOLON_NODE_ADVERTISE_PORT
  #advertise_port: 0

admin:
  # admin port, for commands and monitoring of this node; loopback only
  # --admin-addr, HOLON_ADMIN_ADDR
  #addr: 127.0.0.1:7948

health:
  # where probes from other hosts reach /livez, /readyz and /metrics; empty means off
  # --health-addr, HOLON_HEALTH_ADDR
  #addr: ""

# PostgreSQL server that keeps the modules' data, as postgres://user@host:5432/name, so that each may run on any number of nodes; empty keeps it in the data folder
# --database, HOLON_DATABASE, HOLON_DATABASE_FILE
#database: ""

# modules whose data that server keeps, as a comma or YAML list; the others keep theirs in the data folder; empty means all
# --database-modules, HOLON_DATABASE_MODULES
#database_modules: []

# most connections to that server, for all modules of this node together; at least 2; 0 means a sixth of what the server allows, from 4 to 16
# --database-connections, HOLON_DATABASE_CONNECTIONS
#database_connections: 0

# what the names of the modules' schemas begin with, such as shop_, so that several programs can use one database
# --database-prefix, HOLON_DATABASE_PREFIX
#database_prefix: ""

# how long one statement may run on that server, except in migrations; 1s to 1h
# --database-timeout, HOLON_DATABASE_TIMEOUT
#database_timeout: 15s

data:
  # folder that holds the data, shared by the nodes of one machine
  # --data-dir, HOLON_DATA_DIR
  #dir: ./holon-data
  # free space on the disk below which business writes are refused, so that what is confirmed can still be finished; 0 means off
  # --data-min-free, HOLON_DATA_MIN_FREE
  #min_free: 128MiB

backup:
  # where the continuous backup of the data files goes: a folder that exists, or s3://bucket/prefix; the same on all nodes; empty means off
  # --backup-to, HOLON_BACKUP_TO
  #to: ""
  # how often changes are sent to backup.to; 100ms to 1h
  # --backup-every, HOLON_BACKUP_EVERY
  #every: 500ms
  # how far back in time a restore from backup.to can go; 1h to 8760h
  # --backup-keep, HOLON_BACKUP_KEEP
  #keep: 72h

  s3:
    # URL of the S3 server, such as https://s3.example.com; empty means AWS_ENDPOINT_URL_S3 or AWS_ENDPOINT_URL, else AWS itself
    # --backup-s3-endpoint, HOLON_BACKUP_S3_ENDPOINT
    #endpoint: ""
    # region of the bucket; empty means AWS_REGION or AWS_DEFAULT_REGION, else us-east-1 if there is an endpoint
    # --backup-s3-region, HOLON_BACKUP_S3_REGION
    #region: ""
    # access key ID for S3; empty means AWS_ACCESS_KEY_ID
    # --backup-s3-access-key, HOLON_BACKUP_S3_ACCESS_KEY, HOLON_BACKUP_S3_ACCESS_KEY_FILE
    #access_key: ""
    # secret access key for S3; empty means AWS_SECRET_ACCESS_KEY, with AWS_SESSION_TOKEN if that is set
    # --backup-s3-secret-key, HOLON_BACKUP_S3_SECRET_KEY, HOLON_BACKUP_S3_SECRET_KEY_FILE
    #secret_key: ""
    # allow the backup to go without TLS to an S3 server that is not loopback
    # --backup-s3-insecure, HOLON_BACKUP_S3_INSECURE
    #insecure: false

delivery:
  # pauses before a failed event is tried again, each ±20 %; after the last it is parked; an empty value parks it at once
  # --delivery-retry, HOLON_DELIVERY_RETRY
  #retry: "1s, 5s, 30s, 2m, 10m"
  # how long the handler of an event may hold its transaction, and how long its preparation may take unless the subscriber declares a Timeout; 1s to 10m
  # --delivery-timeout, HOLON_DELIVERY_TIMEOUT
  #timeout: 30s
  # how long delivered events are kept, to be listed and replayed; 1h to 8760h
  # --delivery-keep, HOLON_DELIVERY_KEEP
  #keep: 168h
  # undelivered events of one module, counted for each subscriber, above which it refuses business writes; 1000 or more
  # --delivery-max-backlog, HOLON_DELIVERY_MAX_BACKLOG
  #max_backlog: 1000000
  # ids of events to park instead of delivering them, as a comma or YAML list: the way past a handler that never returns
  # --delivery-park, HOLON_DELIVERY_PARK
  #park: []

log:
  # lowest level to log: debug, info, warn or error
  # --log-level, HOLON_LOG_LEVEL
  #level: info
  # log format: text, json, or auto for text on a terminal and json elsewhere
  # --log-format, HOLON_LOG_FORMAT
  #format: auto

shop:
  # what the sign says
  # HOLON_SHOP_TITLE
  #title: "corner shop"
  # whether customers are let in
  # HOLON_SHOP_OPEN
  #open: false
  # how many shelves there are
  # HOLON_SHOP_SHELVES
  #shelves: 4
  # items in stock
  # HOLON_SHOP_STOCK
  #stock: 100
  # part of the price that is tax
  # HOLON_SHOP_TAX
  #tax: 0.19
  # how long a customer waits
  # HOLON_SHOP_PATIENCE
  #patience: 10m
  # largest bag that is handed out
  # HOLON_SHOP_MAX_BAG
  #max_bag: 2MiB
  # what is sold
  # HOLON_SHOP_GOODS
  #goods: [tea, milk]
  # opens the safe
  # HOLON_SHOP_TOKEN, HOLON_SHOP_TOKEN_FILE
  #token: ""

  door:
    # in millimetres
    # HOLON_SHOP_DOOR_WIDTH
    #width: 900
    # spare keys
    # HOLON_SHOP_DOOR_SPARES, HOLON_SHOP_DOOR_SPARES_FILE
    #spares: []
