# Every setting of a node, with its default, commented out: this file changes nothing. It is generated.
# A setting is taken from the first of these that names it: flag, HOLON_* variable, file, default.

# modules this node runs, as a comma or YAML list; all means every one
# --modules, HOLON_MODULES
modules: all

# name of this node in the cluster; empty derives one from the host and the modules
# --name, HOLON_NAME
name: ""

# nodes of the cluster to join, as host or host:port of their gossip, as a comma or YAML list; empty starts a new cluster
# --join, HOLON_JOIN
join: []

# name of the cluster for people; the start-up block shows it instead of the id
# --cluster, HOLON_CLUSTER
cluster: ""

# IP address of this machine by which nodes of other machines reach this one; sets gossip.addr, node.addr and advertise
# --listen, HOLON_LISTEN
listen: ""

# file with this node's certificate and key and the cluster's authority, or a folder with tls.crt, tls.key, ca.crt and gossip.key; empty means those that the data dir has
# --bundle, HOLON_BUNDLE
bundle: ""

# host or IP address by which other nodes reach this one; empty means that of gossip.addr and node.addr
# --advertise, HOLON_ADVERTISE
advertise: ""

# accept nodes without a certificate too, over unencrypted connections; only for networks where every machine is trusted
# --insecure-network, HOLON_INSECURE_NETWORK
insecure_network: false

# encode calls inside this process too and run each write function twice, to find what would break between two nodes or on a database server
# --strict, HOLON_STRICT
strict: false

# PEM file of your own certificate authorities, for HTTPS to services, health checks and issuers of tokens; those of the system are trusted too
# --ca-file, HOLON_CA_FILE
ca_file: ""

# how long a stopping node still serves while /readyz says 503, for a load balancer to notice; up to 10m
# --lb-grace, HOLON_LB_GRACE
lb_grace: 0s

http:
  # where the public API listens, on nodes that run the gateway
  # --http-addr, HOLON_HTTP_ADDR
  addr: 127.0.0.1:8080

gossip:
  # gossip address, where other nodes find this one, TCP and UDP; --join names its port
  # --gossip-addr, HOLON_GOSSIP_ADDR
  addr: 127.0.0.1:7946

node:
  # where other nodes reach the modules of this one
  # --node-addr, HOLON_NODE_ADDR
  addr: 127.0.0.1:7947

admin:
  # admin port, for commands and monitoring of this node; loopback only
  # --admin-addr, HOLON_ADMIN_ADDR
  addr: 127.0.0.1:7948

health:
  # where probes from other hosts reach /livez, /readyz and /metrics; empty means off
  # --health-addr, HOLON_HEALTH_ADDR
  addr: ""

# PostgreSQL server that keeps the modules' data, as postgres://user@host:5432/name, so that each may run on any number of nodes; empty keeps it in the data folder
# --database, HOLON_DATABASE
database: ""

# modules whose data that server keeps, as a comma or YAML list; the others keep theirs in the data folder; empty means all
# --database-modules, HOLON_DATABASE_MODULES
database_modules: []

data:
  # folder that holds the data, shared by the nodes of one machine
  # --data-dir, HOLON_DATA_DIR
  dir: ./holon-data
  # free space on the disk below which business writes are refused, so that what is confirmed can still be finished; 0 means off
  # --data-min-free, HOLON_DATA_MIN_FREE
  min_free: 128MiB

delivery:
  # pauses before a failed event is tried again, each ±20 %; after the last it is parked; none parks it at once
  # --delivery-retry, HOLON_DELIVERY_RETRY
  retry: "1s, 5s, 30s, 2m, 10m"
  # how long an event may take until its write begins, preparation included; 1s to 10m
  # --delivery-timeout, HOLON_DELIVERY_TIMEOUT
  timeout: 30s
  # how long delivered events are kept, to be listed and replayed; 1h to 8760h
  # --delivery-keep, HOLON_DELIVERY_KEEP
  keep: 168h
  # undelivered events of one module, counted for each subscriber, above which it refuses business writes; 1000 or more
  # --delivery-max-backlog, HOLON_DELIVERY_MAX_BACKLOG
  max_backlog: 1000000

log:
  # lowest level to log: debug, info, warn or error
  # --log-level, HOLON_LOG_LEVEL
  level: info
  # log format: text, json, or auto for text on a terminal and json elsewhere
  # --log-format, HOLON_LOG_FORMAT
  format: auto

gateway:
  # deadline of a request whose route names none; it travels with every call
  # HOLON_GATEWAY_REQUEST_TIMEOUT
  request_timeout: 10s
  # how long a request's headers may take to arrive
  # HOLON_GATEWAY_READ_HEADER_TIMEOUT
  read_header_timeout: 5s
  # when an unused connection is closed; longer than the load balancer's
  # HOLON_GATEWAY_IDLE_TIMEOUT
  idle_timeout: 1m15s
  # size of all headers of a request together
  # HOLON_GATEWAY_MAX_HEADER_SIZE
  max_header_size: 32KiB
  # number of headers of a request
  # HOLON_GATEWAY_MAX_HEADER_FIELDS
  max_header_fields: 100
  # length of a request's target
  # HOLON_GATEWAY_MAX_URL
  max_url: 8KiB
  # size of a request's body
  # HOLON_GATEWAY_MAX_BODY
  max_body: 1MiB
  # size of a request's body to a module that is an http.Handler and has no MaxBody; max_body, where that is more
  # HOLON_GATEWAY_MAX_UPLOAD
  max_upload: 32MiB
  # open connections; a further one takes the place of an idle one, or waits
  # HOLON_GATEWAY_MAX_CONNECTIONS
  max_connections: 10000
  # open connections of one client address; further ones are closed; 0 means no limit
  # HOLON_GATEWAY_MAX_CONNECTIONS_PER_ADDRESS
  max_connections_per_address: 0
  # requests that take longer are shown by holon requests, with where their time went; 0 keeps none; failed ones are always kept
  # HOLON_GATEWAY_SLOW_REQUEST
  slow_request: 500ms
  # how often the public keys of tokens are asked for; at most 30s
  # HOLON_GATEWAY_KEY_REFRESH
  key_refresh: 15s
  # number of checked tokens to remember, roughly
  # HOLON_GATEWAY_TOKEN_CACHE
  token_cache: 10000
  # how often the public keys of outside issuers are asked for
  # HOLON_GATEWAY_ISSUER_REFRESH
  issuer_refresh: 5m
  # other issuers whose tokens are accepted
  # in a file only; a list whose items have
  #   name: ""
  #     its name, which stands before its subjects (NAME|subject); unique and not holon
  #   issuer: ""
  #     what its tokens say in iss, exactly
  #   audience: ""
  #     what its tokens say in aud when they are for this service
  #   audience_claim: aud
  #     claim that names the audience, where it is not aud: client_id for Amazon Cognito, azp for Keycloak without an audience mapper
  #   jwks: ""
  #     https address of its public keys (JWKS)
  #   insecure_jwks: false
  #     whether jwks may be an http address: anyone on the network path can then replace the keys
  #   algorithms: [EdDSA, ES256, RS256]
  #     algorithms that it signs with: EdDSA, ES256, ES384, RS256, PS256; others are refused
  #   roles_claim: roles
  #     claim of its tokens that has roles, a text or a list; realm_access.roles is roles in realm_access
  #   roles: []
  #     roles that are accepted from it; empty means none
  #   scopes_claim: scope
  #     claim of its tokens that has scopes, a text with blanks between or a list
  #   max_lifetime: 24h
  #     longest accepted lifetime of its tokens, 1m to 744h
  issuers: []

  tls:
    # PEM file of the public port's certificate and those above it; a new one is taken up by itself; without it, and without acme.hosts, there is no TLS
    # HOLON_GATEWAY_TLS_CERT_FILE
    cert_file: ""
    # PEM file of its key
    # HOLON_GATEWAY_TLS_KEY_FILE
    key_file: ""

  acme:
    # host names that get a certificate by themselves, with the proof tls-alpn-01; those that tls.cert_file is for keep that one
    # HOLON_GATEWAY_ACME_HOSTS
    hosts: []
    # true accepts the issuer's terms of service, which it requires
    # HOLON_GATEWAY_ACME_ACCEPT_TERMS
    accept_terms: false
    # email address for messages of the issuer; empty means none
    # HOLON_GATEWAY_ACME_EMAIL
    email: ""
    # address of the issuer's ACME directory; if the system does not trust its certificate, name its authority in the node's ca_file
    # HOLON_GATEWAY_ACME_DIRECTORY
    directory: https://acme-v02.api.letsencrypt.org/directory

  # networks of proxies in front of this gateway, whose X-Forwarded headers are trusted; unix means clients of its Unix socket
  # HOLON_GATEWAY_TRUSTED_PROXIES
  trusted_proxies: []

  cors:
    # origins that may, exactly as browsers send them; none means that no other may
    # HOLON_GATEWAY_CORS_ORIGINS
    origins: []
    # methods that they may use; none means those of the route
    # HOLON_GATEWAY_CORS_METHODS
    methods: []
    # headers that they may send; none means those that modules take, such as Authorization and Content-Type
    # HOLON_GATEWAY_CORS_HEADERS
    headers: []
    # headers of answers that they may read; none means those of the gateway and its modules, such as Retry-After
    # HOLON_GATEWAY_CORS_EXPOSE
    expose: []
    # whether they may send cookies and tokens of their own
    # HOLON_GATEWAY_CORS_CREDENTIALS
    credentials: false
    # how long a browser may remember what it was told
    # HOLON_GATEWAY_CORS_MAX_AGE
    max_age: 10m

  # number of clients that rate limits can count at a time, 32 bytes each; beyond that, the least active ones are forgotten
  # HOLON_GATEWAY_MAX_CLIENTS
  max_clients: 100000
  # where overload is answered with 503, the less important requests first: services, node (services and this node), all (also each module) or none
  # HOLON_GATEWAY_SHED
  shed: node
  # rate limits of clients; each gateway allows its share
  # in a file only; a list whose items have
  #   name: ""
  #     its name, which routes refer to and clients see
  #   requests: 0
  #     how many requests a client may make in the time, on average
  #   per: 1m
  #     the time
  #   burst: 0
  #     how many requests may come at once after a pause; 0 means as many as requests
  #   for: []
  #     what it applies to: module:NAME, route:ID, service:NAME, write, read, anonymous; none means everything. The first that matches a request counts
  #   by: client
  #     which requests are counted together: client means by API key, else by user, else by address; address means by address
  rate_limits: []
  # routes to services that are not modules
  # in a file only; a list whose items have
  #   name: ""
  #     its name in metrics, scopes (service:NAME) and every listing; unique
  #   hosts: []
  #     host names it is for, *.example.com for all below; none means any host
  #   path: ""
  #     pattern in the form of Go's ServeMux, such as /shop/{rest...}; the more specific of two wins
  #   methods: []
  #     methods it takes, GET with HEAD; none means all
  #   service: ""
  #     who serves it, in the place of upstreams: a module, by its public routes, or a service whose instances lease (see the registry)
  #   upstreams: []
  #     where the service runs
  #   #   url: ""
  #   #     http://host:port of it; a path is put before that of requests
  #   #   version: ""
  #   #     its version, as semver has it
  #   #   check.http: ""
  #   #     path on the upstream that answers 2xx when all is well
  #   #   check.tcp: false
  #   #     whether a connection is enough, in the place of http
  #   #   check.every: 10s
  #   #     time between two checks
  #   #   check.rise: 2
  #   #     after how many passed checks in a row it gets requests again
  #   #   check.fall: 3
  #   #     after how many failed checks in a row it is chosen last
  #   version: ""
  #     which versions serve: latest, an exact one or a constraint such as ^1.2; empty means any
  #   weights: []
  #     how requests are shared among versions; one that is not named gets none
  #   #   version: ""
  #   #     version
  #   #   weight: 0
  #   #     share, beside the sum of all; 0 gets no requests
  #   idle_timeout: 1s
  #     after what time a connection to the service that is not in use is given up; well before the service closes it. A service that says less (Keep-Alive: timeout=…) is heeded; 0 keeps none
  #   strip: ""
  #     beginning that is cut from the path before it is sent on; the upstream is told of it in X-Forwarded-Prefix
  #   rewrite: ""
  #     path that is sent on, with {names} of the pattern; not together with strip
  #   encoded_slashes: false
  #     whether the service means %2F in a path, as RabbitMQ, GitLab and npm do; it gets it as it was sent
  #   keep_host: false
  #     whether the upstream gets the client's Host instead of its own
  #   timeout: 10s
  #     how long the service may be silent, from the end of the request until its answer begins and within the answer
  #   max_body: 1MiB
  #     size of a request's body
  #   streams: false
  #     whether bodies are passed on as they arrive, without a time limit: uploads, server-sent events
  #   upgrade: false
  #     whether a client may change to a WebSocket
  #   auth: any
  #     who may use it: none means everyone, any means clients with a valid token or API key
  #   roles: []
  #     roles of which one is needed
  #   scopes: []
  #     scopes of which all are needed
  #   forward_token: false
  #     whether the upstream gets the client's Authorization header where the gateway has used it
  #   rate_limit: ""
  #     name of one of gateway.rate_limits; empty takes the first that is for this route
  #   priority: auto
  #     priority under overload: critical, write, read, anonymous, or auto, which depends on method and client
  #   retry.methods: [GET, HEAD, OPTIONS]
  #     methods that may be repeated
  #   retry.keys: false
  #     whether the service handles a request with an Idempotency-Key only once, so that it may be repeated
  #   retry.off: false
  #     whether requests that an upstream may have received are never repeated
  #   cors.origins: []
  #     origins that may, exactly as browsers send them; none means that no other may
  #   cors.methods: []
  #     methods that they may use; none means those of the route
  #   cors.headers: []
  #     headers that they may send; none means those that modules take, such as Authorization and Content-Type
  #   cors.expose: []
  #     headers of answers that they may read; none means those of the gateway and its modules, such as Retry-After
  #   cors.credentials: false
  #     whether they may send cookies and tokens of their own
  #   cors.max_age: 10m
  #     how long a browser may remember what it was told
  routes: []

registry:
  # how many service instances may be registered; one owner may use at most fifteen sixteenths
  # HOLON_REGISTRY_MAX_LEASES
  max_leases: 65536
  # if at least this many instances of an owner stop sending heartbeats at once, and these are more than half, the registry keeps them
  # HOLON_REGISTRY_GUARD_MIN
  guard_min: 10

user:
  # how long an access token is good; 1m to 24h
  # HOLON_USER_TOKEN_TTL
  token_ttl: 1h
  # how long a signing key is published before it may sign; always longer than gateways take to ask
  # HOLON_USER_KEY_LEAD
  key_lead: 1m
  # passwords hashed at once, each in 19 MiB; 0 means one for every core
  # HOLON_USER_HASHES
  hashes: 0
  # wrong passwords that an account takes before each further one has to wait a minute; 0 sets no bound
  # HOLON_USER_GUESSES
  guesses: 10
