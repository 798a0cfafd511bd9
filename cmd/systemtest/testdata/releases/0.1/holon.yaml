# Every setting of a node, with its default, commented out: this file changes nothing. It is generated.
# A setting is taken from the first of these that names it: flag, HOLON_* variable, file, default.

# modules this node runs, as a comma or YAML list; all means every one
# --modules, HOLON_MODULES
modules: all

# name of this node in the cluster; empty derives one from the host and the modules
# --name, HOLON_NAME
name: ""

# nodes to find the cluster by, as host or host:port of their gossip, as a comma or YAML list; empty begins one that others may join
# --join, HOLON_JOIN
join: []

# name of the cluster, for people: the start-up block shows it in the place of the id
# --cluster, HOLON_CLUSTER
cluster: ""

# host or IP address by which other nodes reach this one; empty means that of gossip.addr and node.addr
# --advertise, HOLON_ADVERTISE
advertise: ""

# let other machines reach gossip.addr and node.addr, unencrypted and without proof of who calls: for networks where everybody is trusted
# --insecure-network, HOLON_INSECURE_NETWORK
insecure_network: false

# encode calls inside this process too, to find what would break between two nodes
# --strict, HOLON_STRICT
strict: false

# how long a stopping node still serves while /readyz says 503, for a load balancer to notice; up to 10m
# --lb-grace, HOLON_LB_GRACE
lb_grace: 0s

http:
  # where the public API listens, on nodes that run the gateway
  # --http-addr, HOLON_HTTP_ADDR
  addr: 127.0.0.1:8080

gossip:
  # where nodes find this one, TCP and UDP; its port is what --join names
  # --gossip-addr, HOLON_GOSSIP_ADDR
  addr: 127.0.0.1:7946

node:
  # where other nodes reach the modules of this one
  # --node-addr, HOLON_NODE_ADDR
  addr: 127.0.0.1:7947

admin:
  # where this node is looked at and steered from; loopback only
  # --admin-addr, HOLON_ADMIN_ADDR
  addr: 127.0.0.1:7948

health:
  # where probes from other hosts reach /livez, /readyz and /metrics; empty means off
  # --health-addr, HOLON_HEALTH_ADDR
  addr: ""

data:
  # folder that holds the data, shared by the nodes of one machine
  # --data-dir, HOLON_DATA_DIR
  dir: ./holon-data
  # free space on the disk below which business writes are refused, so that what is confirmed can still be finished; 0 means off
  # --data-min-free, HOLON_DATA_MIN_FREE
  min_free: 128MiB

delivery:
  # pauses before a refused event is tried again, each ±20 %; after the last it is parked; none parks it at once
  # --delivery-retry, HOLON_DELIVERY_RETRY
  retry: "1s, 5s, 30s, 2m, 10m"
  # how long an event may take until its write begins, preparation included; 1s to 10m
  # --delivery-timeout, HOLON_DELIVERY_TIMEOUT
  timeout: 30s
  # how long events can be looked at and replayed once they are delivered; 1h to 8760h
  # --delivery-keep, HOLON_DELIVERY_KEEP
  keep: 168h
  # undone deliveries of one module, one for each event and subscriber, above which it refuses business writes; 1000 or more
  # --delivery-max-backlog, HOLON_DELIVERY_MAX_BACKLOG
  max_backlog: 1000000

log:
  # least severe line to log: debug, info, warn or error
  # --log-level, HOLON_LOG_LEVEL
  level: info
  # form of a line: text, json, or auto for text on a terminal and json elsewhere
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
  # open connections; further ones wait
  # HOLON_GATEWAY_MAX_CONNECTIONS
  max_connections: 10000
  # open connections of one client address; further ones are closed; 0 means no limit
  # HOLON_GATEWAY_MAX_CONNECTIONS_PER_ADDRESS
  max_connections_per_address: 0
  # requests that take longer are kept for a while, with where their time went; 0 keeps none, and failed ones are kept anyway
  # HOLON_GATEWAY_SLOW_REQUEST
  slow_request: 500ms
  # how often the public keys of tokens are asked for; at most 30s
  # HOLON_GATEWAY_KEY_REFRESH
  key_refresh: 15s
  # checked tokens remembered, to the nearest doubling
  # HOLON_GATEWAY_TOKEN_CACHE
  token_cache: 10000
  # how often the public keys of outside issuers are asked for
  # HOLON_GATEWAY_ISSUER_REFRESH
  issuer_refresh: 5m
  # issuers outside whose tokens are good here too
  # in a file only; a list whose items have
  #   name: ""
  #     its name, which stands before its subjects (NAME|subject); unique and not holon
  #   issuer: ""
  #     what its tokens say in iss, exactly
  #   audience: ""
  #     what its tokens say in aud when they are for this service
  #   jwks: ""
  #     https address of its public keys (JWKS)
  #   algorithms: [EdDSA, ES256]
  #     algorithms it signs by: EdDSA, ES256, ES384, RS256, PS256; no other is taken
  #   roles_claim: roles
  #     claim of its tokens that has roles, a text or a list; realm_access.roles is roles in realm_access
  #   roles: []
  #     the only roles that are taken over from it; none means no roles
  #   scopes_claim: scope
  #     claim of its tokens that has scopes, a text with blanks between or a list
  #   max_lifetime: 24h
  #     how long a token of it may be good for, 1m to 744h
  issuers: []

  tls:
    # PEM file of the public port's certificate and those above it; a new one is taken up by itself; empty means no TLS
    # HOLON_GATEWAY_TLS_CERT_FILE
    cert_file: ""
    # PEM file of its key
    # HOLON_GATEWAY_TLS_KEY_FILE
    key_file: ""

  # networks of proxies in front of this gateway, whose X-Forwarded headers are believed
  # HOLON_GATEWAY_TRUSTED_PROXIES
  trusted_proxies: []
  # clients that rate limits count at one time, 32 bytes each; of more, those that have asked least are forgotten
  # HOLON_GATEWAY_MAX_CLIENTS
  max_clients: 100000
  # for which targets requests that they cannot bear are refused at once (503), the less important first: services, all (modules too) or none
  # HOLON_GATEWAY_SHED
  shed: services
  # how often a client may ask; each gateway allows its part
  # in a file only; a list whose items have
  #   name: ""
  #     its name, by which routes choose it and clients are told
  #   requests: 0
  #     how many requests a client may make in the time, on average
  #   per: 1m
  #     the time
  #   burst: 0
  #     how many may come at once after a rest; 0 means as many as requests
  #   for: []
  #     what it is for: module:NAME, route:ID, service:NAME, write, read, anonymous; none means everything. The first that is for a request counts
  #   by: client
  #     whose requests are counted together: client is the API key, else the user, else the address; address is the address
  rate_limits: []
  # routes to services that are no modules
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
  #   version: ""
  #     which versions serve: latest, an exact one or a constraint such as ^1.2; empty means any
  #   weights: []
  #     how requests are shared among versions; one that is not named gets none
  #   #   version: ""
  #   #     version
  #   #   weight: 0
  #   #     share, beside the sum of all; 0 gets no requests
  #   strip: ""
  #     beginning that is cut from the path before it is sent on
  #   rewrite: ""
  #     path that is sent on, with {names} of the pattern; not together with strip
  #   keep_host: false
  #     whether the upstream gets the client's Host instead of its own
  #   timeout: 10s
  #     how long an answer may take, from the end of the request's headers on
  #   max_body: 1MiB
  #     size of a request's body
  #   streams: false
  #     whether bodies go on as they come, without an end in sight: uploads, server-sent events
  #   upgrade: false
  #     whether a client may upgrade to another protocol (WebSocket)
  #   auth: any
  #     who may: none is everybody, any is who has a good token or key
  #   roles: []
  #     roles of which one is needed
  #   scopes: []
  #     scopes of which all are needed
  #   forward_token: false
  #     whether the upstream gets the client's Authorization header where the gateway has used it
  #   rate_limit: ""
  #     name of one of gateway.rate_limits; empty takes the first that is for this route
  #   priority: auto
  #     what goes first when it is crowded: critical, write, read, anonymous, or auto, which goes by method and client
  #   retry.methods: [GET, HEAD, OPTIONS]
  #     methods that may be made again; a POST with an Idempotency-Key always may where retries are on
  #   retry.off: false
  #     whether nothing is made again that an upstream may have got
  #   cors.origins: []
  #     origins that may, exactly as browsers send them; none means that no other may
  #   cors.methods: []
  #     methods that they may use; none means those of the route
  #   cors.headers: []
  #     headers that they may send
  #   cors.expose: []
  #     headers of answers that they may read
  #   cors.credentials: false
  #     whether they may send cookies and tokens of their own
  #   cors.max_age: 10m
  #     how long a browser may remember what it was told
  routes: []

registry:
  # how many instances of services outside there may be
  # HOLON_REGISTRY_MAX_LEASES
  max_leases: 65536
  # how many leases must fall silent, and be more than half of all, for none of them to end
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
