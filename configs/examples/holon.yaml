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

smtp:
  # SMTP server for the mails of all modules, as host:port; if empty, mails wait, and holon dev writes them into the data dir
  # HOLON_SMTP_ADDR
  #addr: ""
  # encryption of the SMTP connection; starttls, implicit, none or auto; auto means implicit for port 465, none for a server on loopback, and starttls otherwise
  # HOLON_SMTP_TLS
  #tls: auto
  # user name at the SMTP server; empty means no authentication
  # HOLON_SMTP_USERNAME
  #username: ""
  # password at the SMTP server
  # HOLON_SMTP_PASSWORD, HOLON_SMTP_PASSWORD_FILE
  #password: ""
  # sender of mails, such as Shop <shop@example.com>
  # HOLON_SMTP_FROM
  #from: ""
  # name that holon gives the SMTP server after EHLO; empty means this machine's full host name, or else its IP address
  # HOLON_SMTP_HELO
  #helo: ""
  # time limit for one attempt to send a mail; 10s to 10m
  # HOLON_SMTP_TIMEOUT
  #timeout: 2m

gateway:
  # time limit for a request whose route has none of its own; it includes all calls made for the request
  # HOLON_GATEWAY_REQUEST_TIMEOUT
  #request_timeout: 10s
  # time limit for receiving the headers of a request
  # HOLON_GATEWAY_READ_HEADER_TIMEOUT
  #read_header_timeout: 5s
  # how long an idle client connection stays open; set it higher than the load balancer's idle timeout
  # HOLON_GATEWAY_IDLE_TIMEOUT
  #idle_timeout: 1m15s
  # maximum total size of the headers of a request
  # HOLON_GATEWAY_MAX_HEADER_SIZE
  #max_header_size: 32KiB
  # maximum number of headers in a request
  # HOLON_GATEWAY_MAX_HEADER_FIELDS
  #max_header_fields: 100
  # maximum length of a request's path and query
  # HOLON_GATEWAY_MAX_URL
  #max_url: 8KiB
  # maximum size of a request body
  # HOLON_GATEWAY_MAX_BODY
  #max_body: 1MiB
  # maximum size of a request body for a module that is a plain http.Handler; the module's MaxBody overrides it; max_body applies if it is larger
  # HOLON_GATEWAY_MAX_UPLOAD
  #max_upload: 32MiB
  # maximum number of open client connections; a further connection replaces an idle one, or waits
  # HOLON_GATEWAY_MAX_CONNECTIONS
  #max_connections: 10000
  # maximum number of open connections from one client address; further connections are closed; 0 means no limit
  # HOLON_GATEWAY_MAX_CONNECTIONS_PER_ADDRESS
  #max_connections_per_address: 0
  # where clients may use HTTP/2; tls (only over TLS), always (also without TLS, with prior knowledge) or never
  # HOLON_GATEWAY_HTTP2
  #http2: tls
  # maximum number of concurrent requests on one HTTP/2 connection; further requests wait in the client
  # HOLON_GATEWAY_MAX_STREAMS
  #max_streams: 128
  # how long an HTTP/2 client may send nothing before the gateway pings it, to detect a client that is gone or frozen; 0 means no pings
  # HOLON_GATEWAY_PING_INTERVAL
  #ping_interval: 0s
  # how long an HTTP/2 client may take to respond to a ping; then the gateway closes the connection and cancels its requests
  # HOLON_GATEWAY_PING_TIMEOUT
  #ping_timeout: 20s
  # duration above which a request counts as slow; holon requests lists slow requests with their timings; 0 records none; failed requests are always recorded
  # HOLON_GATEWAY_SLOW_REQUEST
  #slow_request: 500ms
  # how often the gateway fetches the public keys that verify access tokens; at most 30s
  # HOLON_GATEWAY_KEY_REFRESH
  #key_refresh: 15s
  # approximate number of verified tokens to cache
  # HOLON_GATEWAY_TOKEN_CACHE
  #token_cache: 10000
  # how often the gateway fetches the public keys of external issuers
  # HOLON_GATEWAY_ISSUER_REFRESH
  #issuer_refresh: 5m
  # external issuers whose tokens the gateway accepts
  # a list, which only the file can set; each item has these settings:
  #   name: ""
  #     name of the issuer; it is the prefix of its subjects (NAME|subject); must be unique, and not holon
  #   issuer: ""
  #     exact value of the claim iss in the issuer's tokens
  #   audience: ""
  #     value of the claim aud in tokens that are meant for this program
  #   audience_claim: aud
  #     claim that holds the audience, if it is not aud; client_id for Amazon Cognito, azp for Keycloak without an audience mapper
  #   id_tokens: false
  #     accept the issuer's ID tokens too; for issuers such as Google and Dex, whose clients have no other token for this program
  #   jwks: ""
  #     https URL of the issuer's public keys (JWKS)
  #   insecure_jwks: false
  #     allow an http URL in jwks; anyone on the network path can then replace the keys
  #   algorithms: [EdDSA, ES256, RS256]
  #     accepted signature algorithms; any of EdDSA, ES256, ES384, RS256 and PS256
  #   roles_claim: roles
  #     claim that holds the roles, as a string, a list or the keys of an object; a dot selects a nested claim, as in realm_access.roles
  #   roles: []
  #     roles that are accepted from this issuer; empty means none
  #   scopes_claim: scope
  #     claim that holds the scopes, as a list or separated by spaces
  #   max_lifetime: 24h
  #     longest accepted lifetime of a token; 1m to 744h
  #issuers: []
  # serve the API documentation at /docs and /openapi.json, and a front page that links to it
  # HOLON_GATEWAY_DOCS
  #docs: true

  tls:
    # PEM file with the certificate chain of the public port; a renewed file is loaded automatically; TLS is off if both this and acme.hosts are empty
    # HOLON_GATEWAY_TLS_CERT_FILE
    #cert_file: ""
    # PEM file with the private key of that certificate
    # HOLON_GATEWAY_TLS_KEY_FILE
    #key_file: ""

  acme:
    # host names to get certificates for automatically; the challenge is tls-alpn-01; a host that tls.cert_file covers keeps that certificate
    # HOLON_GATEWAY_ACME_HOSTS
    #hosts: []
    # accept the terms of service of the ACME issuer; the issuer requires this
    # HOLON_GATEWAY_ACME_ACCEPT_TERMS
    #accept_terms: false
    # email address for notices from the ACME issuer; empty means none
    # HOLON_GATEWAY_ACME_EMAIL
    #email: ""
    # URL of the issuer's ACME directory; if the system does not trust its certificate, add its authority to the node's ca_file
    # HOLON_GATEWAY_ACME_DIRECTORY
    #directory: https://acme-v02.api.letsencrypt.org/directory
    # key ID for external account binding, if the issuer requires it
    # HOLON_GATEWAY_ACME_EAB_KEY_ID
    #eab_key_id: ""
    # HMAC key for external account binding; in base64url, as the issuer shows it
    # HOLON_GATEWAY_ACME_EAB_HMAC_KEY
    #eab_hmac_key: ""
    # file with the HMAC key for external account binding; it is read at the start
    # HOLON_GATEWAY_ACME_EAB_HMAC_KEY_FILE
    #eab_hmac_key_file: ""

  # networks of the proxies whose X-Forwarded headers the gateway trusts; unix means the clients of its Unix socket
  # HOLON_GATEWAY_TRUSTED_PROXIES
  #trusted_proxies: []

  cors:
    # origins that may use the route from a browser, exactly as browsers send them; empty allows no other origin
    # HOLON_GATEWAY_CORS_ORIGINS
    #origins: []
    # methods that these origins may use; empty means the route's methods
    # HOLON_GATEWAY_CORS_METHODS
    #methods: []
    # request headers that these origins may send; empty means the headers that modules accept, such as Authorization and Content-Type
    # HOLON_GATEWAY_CORS_HEADERS
    #headers: []
    # response headers that these origins may read; empty means the headers of the gateway and its modules, such as Retry-After
    # HOLON_GATEWAY_CORS_EXPOSE
    #expose: []
    # allow these origins to send cookies and other credentials
    # HOLON_GATEWAY_CORS_CREDENTIALS
    #credentials: false
    # how long a browser may cache the response to a preflight request
    # HOLON_GATEWAY_CORS_MAX_AGE
    #max_age: 10m

  # maximum number of clients that rate limits track at once; each takes 32 bytes; beyond it the least active clients are forgotten
  # HOLON_GATEWAY_MAX_CLIENTS
  #max_clients: 100000
  # what the gateway protects from overload by refusing requests with 503; services, node (services and this node), all (also each module), none, or auto (like node, but exempts a handler with AsSent in your own server); less important requests are refused first
  # HOLON_GATEWAY_SHED
  #shed: auto
  # rate limits for clients; with several gateways, each allows its share
  # a list, which only the file can set; each item has these settings:
  #   name: ""
  #     name of the rate limit; routes refer to it, and clients see it
  #   requests: 0
  #     average number of requests that a client may make in each period
  #   per: 1m
  #     length of the period
  #   burst: 0
  #     number of requests that a client may make at once after a pause; 0 means the value of requests
  #   for: []
  #     requests that the limit applies to; module:NAME, route:ID, service:NAME, write, read or anonymous; empty means all; a request counts against the first limit that matches
  #   by: client
  #     how requests are grouped for counting; client means by API key, else by user, else by address; address means always by address; tenant means all members of a tenant together, in addition to the first other limit that matches
  #rate_limits: []
  # routes to services that are not modules
  # a list, which only the file can set; each item has these settings:
  #   name: ""
  #     name of the route; used in metrics, listings and scopes (service:NAME); must be unique
  #   hosts: []
  #     host names that the route matches; *.example.com matches all subdomains; empty means any host
  #   path: ""
  #     path pattern, as for Go's ServeMux, such as /shop/{rest...}; if two routes match, the more specific one wins
  #   methods: []
  #     HTTP methods that the route matches; GET includes HEAD; empty means all
  #   service: ""
  #     module or registered service that serves the route, instead of upstreams; a module serves it through its public routes
  #   upstreams: []
  #     addresses of the service's instances
  #   #   url: ""
  #   #     URL of the instance, as http://host:port; the default port is 80, or 443 for https; on a route with grpc, h2c:// means http://; a path is prepended to each request's path
  #   #   version: ""
  #   #     semantic version of the instance
  #   #   check.http: ""
  #   #     path to request as the health check; the upstream is healthy if it responds with 2xx
  #   #   check.tcp: false
  #   #     only check that a TCP connection can be opened, instead of http
  #   #   check.grpc: false
  #   #     check with grpc.health.v1, instead of http
  #   #   check.grpc_service: ""
  #   #     service name for the grpc check; empty means the whole server
  #   #   check.every: 10s
  #   #     interval between checks
  #   #   check.rise: 2
  #   #     number of passed checks in a row after which an upstream gets requests again
  #   #   check.fall: 3
  #   #     number of failed checks in a row after which an upstream is chosen last
  #   version: ""
  #     versions that get requests; latest, an exact version, or a constraint such as ^1.2; empty means any
  #   weights: []
  #     each version's share of the requests; a version that is not listed gets none
  #   #   version: ""
  #   #     version that the weight applies to
  #   #   weight: 0
  #   #     share of the requests, relative to the sum of all weights; 0 means no requests
  #   guard: false
  #     stop sending requests to a version that fails clearly more often than another; see holon canary ls
  #   idle_timeout: 1s
  #     how long an idle connection to the service stays open; set it well below the service's own limit; a shorter Keep-Alive: timeout=… from the service wins; 0 keeps no idle connections
  #   strip: ""
  #     prefix to remove from the path before forwarding; the upstream gets it in X-Forwarded-Prefix
  #   rewrite: ""
  #     path to forward instead of the request's; it may use the {names} of the pattern; cannot be combined with strip
  #   encoded_slashes: false
  #     forward %2F in a path unchanged; RabbitMQ, GitLab and npm need this
  #   raw_paths: false
  #     forward paths with //, backslashes, ;/ or twice-encoded slashes unchanged; includes encoded_slashes
  #   pass_headers: []
  #     headers to forward although a client could forge them, such as X-HTTP-Method-Override, X-User or X-Real-IP
  #   keep_redirects: false
  #     leave the headers Location, Content-Location and Refresh unchanged; otherwise they are rewritten to the gateway's paths
  #   keep_host: false
  #     forward the client's Host header; otherwise the upstream gets its own host name
  #   timeout: 10s
  #     how long the service may be silent; it applies from the end of the request to the start of the response, and to each pause in the response
  #   max_body: 1MiB
  #     maximum size of a request body
  #   streams: false
  #     forward bodies as they arrive, without a time limit; for uploads and server-sent events
  #   upgrade: false
  #     allow clients to upgrade to a WebSocket
  #   grpc: false
  #     treat the service as a gRPC server; calls use HTTP/2, may stream, are not limited by max_body, and run until their own deadline
  #   auth: any
  #     who may use the route; none means everyone, and any means clients with a valid token or API key
  #   roles: []
  #     roles that give access; a client needs one of them
  #   scopes: []
  #     scopes that the route requires; a client needs all of them
  #   forward_token: false
  #     forward the client's Authorization header even if the gateway has used it
  #   rate_limit: ""
  #     name of the rate limit to apply, from gateway.rate_limits; empty means the first that matches this route
  #   priority: auto
  #     priority under overload; critical, write, read, anonymous or auto; auto depends on the method and the client
  #   retry.methods: [GET, HEAD, OPTIONS]
  #     HTTP methods that may be retried
  #   retry.keys: false
  #     also retry requests with an Idempotency-Key; set it only if the service handles each key once
  #   retry.off: false
  #     never retry a request that an upstream may have received
  #   cors.origins: []
  #     origins that may use the route from a browser, exactly as browsers send them; empty allows no other origin
  #   cors.methods: []
  #     methods that these origins may use; empty means the route's methods
  #   cors.headers: []
  #     request headers that these origins may send; empty means the headers that modules accept, such as Authorization and Content-Type
  #   cors.expose: []
  #     response headers that these origins may read; empty means the headers of the gateway and its modules, such as Retry-After
  #   cors.credentials: false
  #     allow these origins to send cookies and other credentials
  #   cors.max_age: 10m
  #     how long a browser may cache the response to a preflight request
  #routes: []

registry:
  # maximum number of registered service instances; one owner may use at most fifteen sixteenths of them
  # HOLON_REGISTRY_MAX_LEASES
  #max_leases: 65536
  # threshold of the protection against mass expiry; if at least this many of an owner's instances, and more than half of them, stop sending heartbeats at once, the registry keeps them
  # HOLON_REGISTRY_GUARD_MIN
  #guard_min: 10
  # allow everyone to read the registry over HTTP, and not only admins and API keys for the registry; set it on the nodes of the gateway and of the registry
  # HOLON_REGISTRY_ANONYMOUS_READ
  #anonymous_read: false

user:
  # public address of the site, without a path, such as https://shop.example.com
  # HOLON_USER_URL
  #url: ""
  # further addresses at which users sign in, such as https://shop.example.org; no wildcards
  # HOLON_USER_ORIGINS
  #origins: []
  # domain on and below which a passkey works; a change makes existing passkeys useless; empty means the host of url
  # HOLON_USER_PASSKEY_DOMAIN
  #passkey_domain: ""
  # how long an access token is valid; 1m to 24h
  # HOLON_USER_TOKEN_TTL
  #token_ttl: 1h
  # maximum lifetime of a session, however often it is refreshed; from token_ttl to 8760h
  # HOLON_USER_SESSION_TTL
  #session_ttl: 720h
  # how long a session lasts without a refresh; from token_ttl to 8760h
  # HOLON_USER_SESSION_IDLE
  #session_idle: 336h
  # how long a new signing key is published before it is used; gateways fetch it in this time; 45s to 24h
  # HOLON_USER_KEY_LEAD
  #key_lead: 1m
  # maximum number of passwords hashed at once; each takes 19 MiB, or up to 128 MiB for an imported hash; 0 means one for each core
  # HOLON_USER_HASHES
  #hashes: 0
  # number of wrong passwords after which an account allows only one attempt a minute; 0 means no limit
  # HOLON_USER_GUESSES
  #guesses: 10
  # number of wrong passwords that one IP address may send to all accounts together before it has to wait; 0 means twenty times guesses
  # HOLON_USER_GUESSES_PER_IP
  #guesses_per_ip: 0
  # let only admins, and modules with a Grant, create accounts; auto closes POST /users if the gateway has issuers, Identify or an Authenticator
  # HOLON_USER_SIGN_UP_CLOSED
  #sign_up_closed: auto
  # make each user set up a second factor at the next sign-in; sessions without one end at their next refresh
  # HOLON_USER_REQUIRE_SECOND_FACTOR
  #require_second_factor: false
  # how long after a sign-in a user may change the address or a factor, or delete the account; 1m to 1h
  # HOLON_USER_RECENT_SIGN_IN
  #recent_sign_in: 10m
  # identity providers for signing in, such as {preset: google, client_id: ID} or {name: staff, issuer: URL, client_id: ID}
  # a list, which only the file can set; each item has these settings:
  #   name: ""
  #     name in the redirect URI, USER_URL/sessions/providers/NAME/callback; empty means the preset
  #   title: ""
  #     name that users see; empty means that of the preset, or else the name
  #   preset: ""
  #     google, microsoft or github; empty for any other provider, which needs issuer
  #   issuer: ""
  #     issuer URL of an OpenID Connect provider, exactly as its discovery document has it
  #   client_id: ""
  #     client ID that the provider has given you
  #   client_secret: ""
  #     client secret; user.provider_secrets keeps it out of this file
  #   domain: ""
  #     for the preset google: admit only the users of this Google Workspace domain
  #   tenant: ""
  #     for the preset microsoft: a tenant's ID, or organizations, consumers or common
  #providers: []
  # client secrets of the providers, each as NAME=SECRET
  # HOLON_USER_PROVIDER_SECRETS, HOLON_USER_PROVIDER_SECRETS_FILE
  #provider_secrets: []
  # path or URL of your own page that finishes a sign-in through a provider; empty means /users/sign-in
  # HOLON_USER_PROVIDER_PAGE
  #provider_page: ""
  # keys for the secrets of time-based codes, as from openssl rand -hex 32; the first encrypts, and all decrypt; empty means that only passkeys can be second factors
  # HOLON_USER_FACTOR_KEYS, HOLON_USER_FACTOR_KEYS_FILE
  #factor_keys: []

  mail:
    # address with which links in mails begin, which may have a path; empty means user.url
    # HOLON_USER_MAIL_URL
    #url: ""
    # URL or path of your own page for password reset links; empty means the built-in page below url
    # HOLON_USER_MAIL_RESET_PAGE
    #reset_page: ""
    # URL or path of your own page for verification links; empty means the built-in page below url
    # HOLON_USER_MAIL_VERIFY_PAGE
    #verify_page: ""
    # how email addresses are verified; optional sends a link on request, send also sends one to each new address and changes an address only when its link is used, and require also refuses sign-in until the link is used
    # HOLON_USER_MAIL_VERIFY
    #verify: optional
    # how long a password reset link is valid; 1m to 24h
    # HOLON_USER_MAIL_RESET_TTL
    #reset_ttl: 10m
    # how long a verification link is valid; 1m to 168h
    # HOLON_USER_MAIL_VERIFY_TTL
    #verify_ttl: 24h
    # URL or path of your sign-in page, to which the built-in pages for links lead on; empty means the built-in one, or the root of the site if the gateway has no cookie
    # HOLON_USER_MAIL_SIGN_IN_PAGE
    #sign_in_page: ""
    # number of mails with a link that one IP address may cause at once, and then in each hour; 1 to 100000
    # HOLON_USER_MAIL_PER_IP
    #per_ip: 30

# outlets send public topics to a broker or a webhook
# replace NAME: a name is up to 40 lower-case letters and digits, and begins with a letter
# each NAME needs exactly one of the groups eventbridge, kafka, rabbitmq, webhook
#outlets:
  #NAME:
    # public topics to send; a comma or YAML list; "*" means all, and order.* means all of the module order
    # HOLON_OUTLETS_NAME_TOPICS
    #topics: []
    # prefix of each event's CloudEvents source, as a URI reference; the module's name is appended, as in holon/order
    # HOLON_OUTLETS_NAME_SOURCE
    #source: holon
    # number of a module's undelivered events above which this outlet is reported as a problem; they keep waiting; 1000 or more
    # HOLON_OUTLETS_NAME_MAX_BACKLOG
    #max_backlog: 1000000

    #eventbridge:
      # name or ARN of the event bus
      # HOLON_OUTLETS_NAME_EVENTBRIDGE_BUS
      #bus: ""
      # AWS region; empty means the region of the bus's ARN, of AWS_REGION or of the profile
      # HOLON_OUTLETS_NAME_EVENTBRIDGE_REGION
      #region: ""
      # URL of the API, such as a VPC endpoint; empty means the region's default
      # HOLON_OUTLETS_NAME_EVENTBRIDGE_ENDPOINT
      #endpoint: ""
      # access key ID; empty means the AWS SDK's default credentials
      # HOLON_OUTLETS_NAME_EVENTBRIDGE_ACCESS_KEY_ID
      #access_key_id: ""
      # file with the access key ID
      # HOLON_OUTLETS_NAME_EVENTBRIDGE_ACCESS_KEY_ID_FILE
      #access_key_id_file: ""
      # secret access key
      # HOLON_OUTLETS_NAME_EVENTBRIDGE_SECRET_ACCESS_KEY
      #secret_access_key: ""
      # file with the secret access key
      # HOLON_OUTLETS_NAME_EVENTBRIDGE_SECRET_ACCESS_KEY_FILE
      #secret_access_key_file: ""
      # session token of a temporary access key
      # HOLON_OUTLETS_NAME_EVENTBRIDGE_SESSION_TOKEN
      #session_token: ""
      # file with the session token
      # HOLON_OUTLETS_NAME_EVENTBRIDGE_SESSION_TOKEN_FILE
      #session_token_file: ""
      # how often to check that the bus exists; EventBridge drops events for a missing bus; 0s means never
      # HOLON_OUTLETS_NAME_EVENTBRIDGE_CHECK_BUS_EVERY
      #check_bus_every: 30s
      # maximum number of concurrent calls from each module of a node; a call carries up to 10 events
      # HOLON_OUTLETS_NAME_EVENTBRIDGE_CONCURRENCY
      #concurrency: 8
      # time limit for one call
      # HOLON_OUTLETS_NAME_EVENTBRIDGE_TIMEOUT
      #timeout: 10s
      # allow sending credentials without TLS; not needed for a host on loopback
      # HOLON_OUTLETS_NAME_EVENTBRIDGE_INSECURE
      #insecure: false

      #tls:
        # PEM file with the authorities that sign the broker's certificate; empty means the system's authorities and the node's ca_file
        # HOLON_OUTLETS_NAME_EVENTBRIDGE_TLS_CA_FILE
        #ca_file: ""
        # PEM file with a client certificate, if the broker requires one
        # HOLON_OUTLETS_NAME_EVENTBRIDGE_TLS_CERT_FILE
        #cert_file: ""
        # PEM file with the private key of the client certificate
        # HOLON_OUTLETS_NAME_EVENTBRIDGE_TLS_KEY_FILE
        #key_file: ""
        # name that the broker's certificate must have; empty means the host that is dialled
        # HOLON_OUTLETS_NAME_EVENTBRIDGE_TLS_SERVER_NAME
        #server_name: ""

    #kafka:
      # addresses of one or more Kafka brokers, as host:port
      # HOLON_OUTLETS_NAME_KAFKA_BROKERS
      #brokers: []
      # Kafka topic to write to; {topic} is replaced by the event's topic, as in shop.{topic}
      # HOLON_OUTLETS_NAME_KAFKA_TOPIC
      #topic: ""
      # where the CloudEvents attributes go; binary puts them into headers, and structured into the body
      # HOLON_OUTLETS_NAME_KAFKA_MODE
      #mode: binary
      # compression of the records; none, gzip, snappy, lz4 or zstd
      # HOLON_OUTLETS_NAME_KAFKA_COMPRESSION
      #compression: none
      # maximum size of a batch of records before compression; a larger event is parked
      # HOLON_OUTLETS_NAME_KAFKA_MAX_BYTES
      #max_bytes: 1MiB
      # maximum size of a request, which has a batch for each partition; Azure Event Hubs needs 1000KiB
      # HOLON_OUTLETS_NAME_KAFKA_MAX_REQUEST_BYTES
      #max_request_bytes: 100MiB
      # connect with TLS; implied by any setting under tls, and by credentials for a host that is not loopback
      # HOLON_OUTLETS_NAME_KAFKA_USE_TLS
      #use_tls: false

      #tls:
        # PEM file with the authorities that sign the broker's certificate; empty means the system's authorities and the node's ca_file
        # HOLON_OUTLETS_NAME_KAFKA_TLS_CA_FILE
        #ca_file: ""
        # PEM file with a client certificate, if the broker requires one
        # HOLON_OUTLETS_NAME_KAFKA_TLS_CERT_FILE
        #cert_file: ""
        # PEM file with the private key of the client certificate
        # HOLON_OUTLETS_NAME_KAFKA_TLS_KEY_FILE
        #key_file: ""
        # name that the broker's certificate must have; empty means the host that is dialled
        # HOLON_OUTLETS_NAME_KAFKA_TLS_SERVER_NAME
        #server_name: ""

      #sasl:
        # SASL mechanism; plain, scram-sha-256, scram-sha-512, oauthbearer or aws-msk-iam; empty means no SASL
        # HOLON_OUTLETS_NAME_KAFKA_SASL_MECHANISM
        #mechanism: ""
        # user to log in as; with token_url, the OAuth client's id
        # HOLON_OUTLETS_NAME_KAFKA_SASL_USER
        #user: ""
        # the user's password; with token_url, the OAuth client's secret
        # HOLON_OUTLETS_NAME_KAFKA_SASL_PASSWORD
        #password: ""
        # file with the password; it is read for each new connection
        # HOLON_OUTLETS_NAME_KAFKA_SASL_PASSWORD_FILE
        #password_file: ""
        # for oauthbearer, a file with the token; it is read for each new connection
        # HOLON_OUTLETS_NAME_KAFKA_SASL_TOKEN_FILE
        #token_file: ""
        # for oauthbearer, the URL that issues tokens for client credentials, in place of token_file
        # HOLON_OUTLETS_NAME_KAFKA_SASL_TOKEN_URL
        #token_url: ""
        # OAuth scopes to request from token_url, separated by spaces
        # HOLON_OUTLETS_NAME_KAFKA_SASL_SCOPE
        #scope: ""

      # allow sending credentials without TLS; not needed for a host on loopback
      # HOLON_OUTLETS_NAME_KAFKA_INSECURE
      #insecure: false
      # create the topic if it does not exist
      # HOLON_OUTLETS_NAME_KAFKA_CREATE
      #create: false
      # number of partitions if the topic is created; 0 means the broker's default
      # HOLON_OUTLETS_NAME_KAFKA_PARTITIONS
      #partitions: 0
      # number of copies of each partition if the topic is created; 0 means the broker's default
      # HOLON_OUTLETS_NAME_KAFKA_REPLICATION_FACTOR
      #replication_factor: 0

    #rabbitmq:
      # URL of the broker, as amqps://HOST[:PORT][/VHOST]; amqp:// connects without TLS
      # HOLON_OUTLETS_NAME_RABBITMQ_URL
      #url: ""
      # user to log in as; empty means that the client certificate names the user
      # HOLON_OUTLETS_NAME_RABBITMQ_USER
      #user: ""
      # password of the user
      # HOLON_OUTLETS_NAME_RABBITMQ_PASSWORD
      #password: ""
      # file with the password; it is read for each new connection
      # HOLON_OUTLETS_NAME_RABBITMQ_PASSWORD_FILE
      #password_file: ""

      #tls:
        # PEM file with the authorities that sign the broker's certificate; empty means the system's authorities and the node's ca_file
        # HOLON_OUTLETS_NAME_RABBITMQ_TLS_CA_FILE
        #ca_file: ""
        # PEM file with a client certificate, if the broker requires one
        # HOLON_OUTLETS_NAME_RABBITMQ_TLS_CERT_FILE
        #cert_file: ""
        # PEM file with the private key of the client certificate
        # HOLON_OUTLETS_NAME_RABBITMQ_TLS_KEY_FILE
        #key_file: ""
        # name that the broker's certificate must have; empty means the host that is dialled
        # HOLON_OUTLETS_NAME_RABBITMQ_TLS_SERVER_NAME
        #server_name: ""

      # allow sending credentials without TLS; not needed for a host on loopback
      # HOLON_OUTLETS_NAME_RABBITMQ_INSECURE
      #insecure: false
      # exchange to publish to; empty means the default exchange, which sends to the queue that routing_key names
      # HOLON_OUTLETS_NAME_RABBITMQ_EXCHANGE
      #exchange: ""
      # routing key of the messages; {topic} and {key} are replaced by the event's topic and key
      # HOLON_OUTLETS_NAME_RABBITMQ_ROUTING_KEY
      #routing_key: "{topic}"
      # where the CloudEvents attributes go; binary puts them into headers, and structured into the body
      # HOLON_OUTLETS_NAME_RABBITMQ_MODE
      #mode: binary
      # create the exchange if it is missing; for the default exchange, create the queue
      # HOLON_OUTLETS_NAME_RABBITMQ_CREATE
      #create: false
      # type of the exchange if it is created, such as topic, fanout or x-consistent-hash
      # HOLON_OUTLETS_NAME_RABBITMQ_EXCHANGE_TYPE
      #exchange_type: topic

    #webhook:
      # URL that each event is posted to; it is masked in output, because its path or query may be a secret
      # HOLON_OUTLETS_NAME_WEBHOOK_URL
      #url: ""
      # file with the URL
      # HOLON_OUTLETS_NAME_WEBHOOK_URL_FILE
      #url_file: ""
      # secret that signs the requests, as whsec_ followed by base64; if you give several, separated by commas, each adds a signature
      # HOLON_OUTLETS_NAME_WEBHOOK_SECRET
      #secret: ""
      # file with the secret, or with one secret on each line
      # HOLON_OUTLETS_NAME_WEBHOOK_SECRET_FILE
      #secret_file: ""
      # value of an Authorization header, such as Bearer and a token
      # HOLON_OUTLETS_NAME_WEBHOOK_AUTHORIZATION
      #authorization: ""
      # file with the value of the Authorization header
      # HOLON_OUTLETS_NAME_WEBHOOK_AUTHORIZATION_FILE
      #authorization_file: ""
      # where the CloudEvents attributes go; binary puts them into headers, and structured into the body
      # HOLON_OUTLETS_NAME_WEBHOOK_MODE
      #mode: structured
      # maximum number of concurrent requests from each module of a node
      # HOLON_OUTLETS_NAME_WEBHOOK_CONCURRENCY
      #concurrency: 8
      # time limit for one request
      # HOLON_OUTLETS_NAME_WEBHOOK_TIMEOUT
      #timeout: 15s
      # use the proxy that HTTPS_PROXY, HTTP_PROXY and NO_PROXY name
      # HOLON_OUTLETS_NAME_WEBHOOK_PROXY
      #proxy: false
      # allow sending credentials without TLS; not needed for a host on loopback
      # HOLON_OUTLETS_NAME_WEBHOOK_INSECURE
      #insecure: false

      #tls:
        # PEM file with the authorities that sign the broker's certificate; empty means the system's authorities and the node's ca_file
        # HOLON_OUTLETS_NAME_WEBHOOK_TLS_CA_FILE
        #ca_file: ""
        # PEM file with a client certificate, if the broker requires one
        # HOLON_OUTLETS_NAME_WEBHOOK_TLS_CERT_FILE
        #cert_file: ""
        # PEM file with the private key of the client certificate
        # HOLON_OUTLETS_NAME_WEBHOOK_TLS_KEY_FILE
        #key_file: ""
        # name that the broker's certificate must have; empty means the host that is dialled
        # HOLON_OUTLETS_NAME_WEBHOOK_TLS_SERVER_NAME
        #server_name: ""

# inlets publish the messages of a broker or a webhook as events of a module
# replace NAME: a name is up to 40 lower-case letters and digits, and begins with a letter
# each NAME needs exactly one of the groups kafka, rabbitmq, webhook
#inlets:
  #NAME:
    # inbound topic for messages whose type is not listed in types; empty parks those messages, and ignore drops them
    # HOLON_INLETS_NAME_TOPIC
    #topic: ""
    # inbound topic for each CloudEvents type; a comma or YAML list of TYPE=TOPIC; TYPE=ignore acknowledges a message and drops it
    # HOLON_INLETS_NAME_TYPES
    #types: []
    # functions that rewrite each message, in this order; schema-registry, connect, tombstones, debezium, or a name from modules.InboundAdapter
    # HOLON_INLETS_NAME_ADAPTERS
    #adapters: []
    # header that holds a message's id, such as id for Debezium's outbox or _watermill_message_uuid; empty uses the broker's id
    # HOLON_INLETS_NAME_ID_HEADER
    #id_header: ""
    # maximum size of a message's data, up to 3MiB; 0 means 256KiB, or 3MiB for GitHub; a webhook refuses a larger message, and any other inlet parks it
    # HOLON_INLETS_NAME_MAX_BYTES
    #max_bytes: 0

    #kafka:
      # addresses of one or more Kafka brokers, as host:port
      # HOLON_INLETS_NAME_KAFKA_BROKERS
      #brokers: []
      # Kafka topic to read
      # HOLON_INLETS_NAME_KAFKA_TOPIC
      #topic: ""
      # consumer group; give each inlet and each installation its own
      # HOLON_INLETS_NAME_KAFKA_GROUP
      #group: ""
      # where to start reading a partition that is new to the inlet and its group; earliest or latest
      # HOLON_INLETS_NAME_KAFKA_START
      #start: earliest
      # how long the broker waits for a dead node before it reassigns the node's partitions
      # HOLON_INLETS_NAME_KAFKA_SESSION_TIMEOUT
      #session_timeout: 10s
      # connect with TLS; implied by any setting under tls, and by credentials for a host that is not loopback
      # HOLON_INLETS_NAME_KAFKA_USE_TLS
      #use_tls: false

      #tls:
        # PEM file with the authorities that sign the broker's certificate; empty means the system's authorities and the node's ca_file
        # HOLON_INLETS_NAME_KAFKA_TLS_CA_FILE
        #ca_file: ""
        # PEM file with a client certificate, if the broker requires one
        # HOLON_INLETS_NAME_KAFKA_TLS_CERT_FILE
        #cert_file: ""
        # PEM file with the private key of the client certificate
        # HOLON_INLETS_NAME_KAFKA_TLS_KEY_FILE
        #key_file: ""
        # name that the broker's certificate must have; empty means the host that is dialled
        # HOLON_INLETS_NAME_KAFKA_TLS_SERVER_NAME
        #server_name: ""

      #sasl:
        # SASL mechanism; plain, scram-sha-256, scram-sha-512, oauthbearer or aws-msk-iam; empty means no SASL
        # HOLON_INLETS_NAME_KAFKA_SASL_MECHANISM
        #mechanism: ""
        # user to log in as; with token_url, the OAuth client's id
        # HOLON_INLETS_NAME_KAFKA_SASL_USER
        #user: ""
        # the user's password; with token_url, the OAuth client's secret
        # HOLON_INLETS_NAME_KAFKA_SASL_PASSWORD
        #password: ""
        # file with the password; it is read for each new connection
        # HOLON_INLETS_NAME_KAFKA_SASL_PASSWORD_FILE
        #password_file: ""
        # for oauthbearer, a file with the token; it is read for each new connection
        # HOLON_INLETS_NAME_KAFKA_SASL_TOKEN_FILE
        #token_file: ""
        # for oauthbearer, the URL that issues tokens for client credentials, in place of token_file
        # HOLON_INLETS_NAME_KAFKA_SASL_TOKEN_URL
        #token_url: ""
        # OAuth scopes to request from token_url, separated by spaces
        # HOLON_INLETS_NAME_KAFKA_SASL_SCOPE
        #scope: ""

      # allow sending credentials without TLS; not needed for a host on loopback
      # HOLON_INLETS_NAME_KAFKA_INSECURE
      #insecure: false
      # create the topic if it does not exist
      # HOLON_INLETS_NAME_KAFKA_CREATE
      #create: false
      # number of partitions if the topic is created; 0 means the broker's default
      # HOLON_INLETS_NAME_KAFKA_PARTITIONS
      #partitions: 0
      # number of copies of each partition if the topic is created; 0 means the broker's default
      # HOLON_INLETS_NAME_KAFKA_REPLICATION_FACTOR
      #replication_factor: 0

    #rabbitmq:
      # URL of the broker, as amqps://HOST[:PORT][/VHOST]; amqp:// connects without TLS
      # HOLON_INLETS_NAME_RABBITMQ_URL
      #url: ""
      # user to log in as; empty means that the client certificate names the user
      # HOLON_INLETS_NAME_RABBITMQ_USER
      #user: ""
      # password of the user
      # HOLON_INLETS_NAME_RABBITMQ_PASSWORD
      #password: ""
      # file with the password; it is read for each new connection
      # HOLON_INLETS_NAME_RABBITMQ_PASSWORD_FILE
      #password_file: ""

      #tls:
        # PEM file with the authorities that sign the broker's certificate; empty means the system's authorities and the node's ca_file
        # HOLON_INLETS_NAME_RABBITMQ_TLS_CA_FILE
        #ca_file: ""
        # PEM file with a client certificate, if the broker requires one
        # HOLON_INLETS_NAME_RABBITMQ_TLS_CERT_FILE
        #cert_file: ""
        # PEM file with the private key of the client certificate
        # HOLON_INLETS_NAME_RABBITMQ_TLS_KEY_FILE
        #key_file: ""
        # name that the broker's certificate must have; empty means the host that is dialled
        # HOLON_INLETS_NAME_RABBITMQ_TLS_SERVER_NAME
        #server_name: ""

      # allow sending credentials without TLS; not needed for a host on loopback
      # HOLON_INLETS_NAME_RABBITMQ_INSECURE
      #insecure: false
      # queue to read; it must have no other consumer
      # HOLON_INLETS_NAME_RABBITMQ_QUEUE
      #queue: ""
      # how many messages RabbitMQ sends before it waits for an acknowledgement
      # HOLON_INLETS_NAME_RABBITMQ_PREFETCH
      #prefetch: 512
      # create the queue if it is missing, as a quorum queue with a single active consumer, and add the bindings
      # HOLON_INLETS_NAME_RABBITMQ_CREATE
      #create: false
      # bindings to add to the queue if create is set; each as EXCHANGE=ROUTING_KEY
      # HOLON_INLETS_NAME_RABBITMQ_BINDINGS
      #bindings: []

    #webhook:
      # whose signatures to verify; stripe, github, shopify, or standard for Standard Webhooks
      # HOLON_INLETS_NAME_WEBHOOK_SENDER
      #sender: standard
      # secret that the sender signs with, as the sender shows it; except for github, several may be separated by commas, and any of them is accepted
      # HOLON_INLETS_NAME_WEBHOOK_SECRET
      #secret: ""
      # file with the secret, or with one secret on each line
      # HOLON_INLETS_NAME_WEBHOOK_SECRET_FILE
      #secret_file: ""
      # accept CloudEvents in binary mode; the signature does not cover their ce- headers
      # HOLON_INLETS_NAME_WEBHOOK_TRUST_HEADERS
      #trust_headers: false
