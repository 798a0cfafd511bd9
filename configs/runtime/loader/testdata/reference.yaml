# Every setting of a node, with its default. This file is generated, and changes nothing until you uncomment a setting.
# A flag overrides a HOLON_* variable, which overrides the file, which overrides the default.

# modules that this node runs; a comma or YAML list; all means every module, and none means that the node waits for holon move
# --modules, HOLON_MODULES
#modules: all

# name of this node in the cluster; empty derives a name from the host and the modules
# --name, HOLON_NAME
#name: ""

# other nodes through which to join the cluster; a comma or YAML list of their gossip addresses, as host or host:port; empty starts a new cluster
# --join, HOLON_JOIN
#join: []

# start without waiting for other nodes; otherwise a node with new data files waits until a node in join responds, and a restored node waits up to 15 s for its peers; use it for the first node if all nodes have the same join
# --start-alone, HOLON_START_ALONE
#start_alone: false

# display name of the cluster; the start-up output shows it instead of the cluster's ID
# --cluster, HOLON_CLUSTER
#cluster: ""

# address at which nodes on other machines reach this node; auto, an IP address, an interface, a network such as 10.0.0.0/8, or a host name; empty means auto if join names another machine, and loopback otherwise
# --listen, HOLON_LISTEN
#listen: ""

# this node's certificate bundle; a file with its certificate, its key and the cluster's authority, or a folder with tls.crt, tls.key, ca.crt and gossip.key; empty means the credentials in the data dir
# --bundle, HOLON_BUNDLE
#bundle: ""

# random secret that all nodes share, instead of join tokens or bundles; holon cluster secret prints one; during a rotation, give several, separated by commas or lines
# --cluster-secret, HOLON_CLUSTER_SECRET, HOLON_CLUSTER_SECRET_FILE
#cluster_secret: ""

# host or IP address that other nodes use to reach this node; empty means the hosts of gossip.addr and node.addr
# --advertise, HOLON_ADVERTISE
#advertise: ""

# also accept nodes without a certificate, over unencrypted connections; use it only if you trust every machine in the network
# --insecure-network, HOLON_INSECURE_NETWORK
#insecure_network: false

# find code that would fail on several nodes or on PostgreSQL; it encodes calls within this process too, and runs transaction functions twice
# --strict, HOLON_STRICT
#strict: false

# changes of the program to start with although they lose work; a comma or YAML list of the names that a refused start or holon check prints; all starts despite any change
# --accept, HOLON_ACCEPT
#accept: []

# how many recent requests of any status to keep for the console and holon requests, with their calls, SQL, log lines and events; set it on every node; up to 10000; holon dev keeps 500; 0 means off
# --keep-requests, HOLON_KEEP_REQUESTS
#keep_requests: 0

# PEM file with your own certificate authorities; used for HTTPS to services, health checks and token issuers; the system's authorities are trusted too
# --ca-file, HOLON_CA_FILE
#ca_file: ""

# how long a stopping node keeps serving, so that a load balancer can notice; /readyz returns 503 meanwhile; up to 10m
# --lb-grace, HOLON_LB_GRACE
#lb_grace: 0s

# modules with a canary guard; this node stops calling a version of them that fails clearly more often than another; a comma or YAML list; see holon canary ls
# --guarded-modules, HOLON_GUARDED_MODULES
#guarded_modules: []

# use a hosting platform's variables PORT and DATABASE_URL; they apply if http.addr and database are not set; an explicit false also silences the warning that they are ignored
# --platform-variables, HOLON_PLATFORM_VARIABLES
#platform_variables: false

http:
  # address of the public API; used only on nodes that run the gateway
  # --http-addr, HOLON_HTTP_ADDR
  #addr: 127.0.0.1:8080

  redirect:
    # address at which a gateway with TLS redirects HTTP to HTTPS; usually :80; empty means off
    # --http-redirect-addr, HOLON_HTTP_REDIRECT_ADDR
    #addr: ""

gossip:
  # gossip address, at which other nodes find this node; TCP and UDP; the other nodes name this port in --join
  # --gossip-addr, HOLON_GOSSIP_ADDR
  #addr: 127.0.0.1:7946
  # file with the key that encrypts gossip; needed if the bundle has none; holon cluster secret prints one; during a rotation, put one key on each line
  # --gossip-key-file, HOLON_GOSSIP_KEY_FILE
  #key_file: ""
  # gossip port that other nodes use if this node is behind NAT; TCP and UDP; 0 means the port of gossip.addr
  # --gossip-advertise-port, HOLON_GOSSIP_ADVERTISE_PORT
  #advertise_port: 0

node:
  # address for calls and events from other nodes
  # --node-addr, HOLON_NODE_ADDR
  #addr: 127.0.0.1:7947
  # port that other nodes use for calls if this node is behind NAT; 0 means the port of node.addr
  # --node-advertise-port, HOLON_NODE_ADVERTISE_PORT
  #advertise_port: 0

admin:
  # address for commands and monitoring of this node; loopback only
  # --admin-addr, HOLON_ADMIN_ADDR
  #addr: 127.0.0.1:7948

health:
  # address at which other hosts can probe /livez, /readyz and /metrics; empty means off
  # --health-addr, HOLON_HEALTH_ADDR
  #addr: ""

# PostgreSQL server for the modules' data, as postgres://user@host:5432/name; with it, a module can run on any number of nodes; empty means SQLite files in the data dir
# --database, HOLON_DATABASE, HOLON_DATABASE_FILE
#database: ""

# modules that store their data on PostgreSQL; a comma or YAML list; the others use SQLite files in the data dir; empty means all modules
# --database-modules, HOLON_DATABASE_MODULES
#database_modules: []

# maximum number of connections from this node to PostgreSQL; all modules share them; at least 2; 0 means a sixth of the server's limit, but from 4 to 16
# --database-connections, HOLON_DATABASE_CONNECTIONS
#database_connections: 0

# prefix of the modules' PostgreSQL schemas, such as shop_; it lets several programs share one database
# --database-prefix, HOLON_DATABASE_PREFIX
#database_prefix: ""

# let a change that breaks older releases stop the writes of their nodes, instead of waiting until they have ended; for platforms that end old nodes only when a new one is ready
# --database-stop-older, HOLON_DATABASE_STOP_OLDER
#database_stop_older: false

# time limit for one statement on PostgreSQL; migrations are exempt; 1s to 1h
# --database-timeout, HOLON_DATABASE_TIMEOUT
#database_timeout: 15s

data:
  # folder for the data; the nodes of one machine share it
  # --data-dir, HOLON_DATA_DIR
  #dir: ./holon-data
  # minimum free space on the data dir's disk; below it business writes are refused, so that accepted work can still finish; 0 means off
  # --data-min-free, HOLON_DATA_MIN_FREE
  #min_free: 128MiB

backup:
  # target of the continuous backup of the SQLite files; an existing folder, or s3://bucket/prefix; use the same on all nodes; empty means off
  # --backup-to, HOLON_BACKUP_TO
  #to: ""
  # how often the continuous backup sends changes; 100ms to 1h
  # --backup-every, HOLON_BACKUP_EVERY
  #every: 500ms
  # how far back in time the continuous backup can restore; 1h to 8760h
  # --backup-keep, HOLON_BACKUP_KEEP
  #keep: 72h

  s3:
    # URL of the S3 server, such as https://s3.example.com; empty means AWS_ENDPOINT_URL_S3 or AWS_ENDPOINT_URL, and without these AWS itself
    # --backup-s3-endpoint, HOLON_BACKUP_S3_ENDPOINT
    #endpoint: ""
    # region of the S3 bucket; empty means AWS_REGION or AWS_DEFAULT_REGION, and without these us-east-1 if an endpoint is set
    # --backup-s3-region, HOLON_BACKUP_S3_REGION
    #region: ""
    # access key ID for S3; empty means AWS_ACCESS_KEY_ID
    # --backup-s3-access-key, HOLON_BACKUP_S3_ACCESS_KEY, HOLON_BACKUP_S3_ACCESS_KEY_FILE
    #access_key: ""
    # secret access key for S3; empty means AWS_SECRET_ACCESS_KEY, with AWS_SESSION_TOKEN if that is set
    # --backup-s3-secret-key, HOLON_BACKUP_S3_SECRET_KEY, HOLON_BACKUP_S3_SECRET_KEY_FILE
    #secret_key: ""
    # use the AWS role of the EC2 instance, ECS task or EKS pod for S3, instead of keys; its credentials are renewed automatically
    # --backup-s3-use-role, HOLON_BACKUP_S3_USE_ROLE
    #use_role: false
    # allow the backup to use an S3 server without TLS; not needed for a server on loopback
    # --backup-s3-insecure, HOLON_BACKUP_S3_INSECURE
    #insecure: false

delivery:
  # delays between the attempts to deliver an event; each varies by up to 20 %; if the last attempt fails, the event is parked; empty parks it at the first failure
  # --delivery-retry, HOLON_DELIVERY_RETRY
  #retry: "1s, 5s, 30s, 2m, 10m"
  # time limit for an event handler's transaction; it also limits a job, unless its subscriber declares a Timeout; 1s to 10m
  # --delivery-timeout, HOLON_DELIVERY_TIMEOUT
  #timeout: 30s
  # how long delivered events are kept for listing and replay; 1h to 8760h
  # --delivery-keep, HOLON_DELIVERY_KEEP
  #keep: 168h
  # maximum number of undelivered events of one module; an event counts once for each subscriber; above the limit the module refuses business writes; 1000 or more
  # --delivery-max-backlog, HOLON_DELIVERY_MAX_BACKLOG
  #max_backlog: 1000000
  # IDs of events to park instead of delivering them; use it to get past a handler that never returns; a comma or YAML list
  # --delivery-park, HOLON_DELIVERY_PARK
  #park: []

log:
  # lowest level to log; debug, info, warn or error
  # --log-level, HOLON_LOG_LEVEL
  #level: info
  # log format; text, json or auto; auto means text on a terminal and json elsewhere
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
