# A gateway in front of services that were not written for holon. Copy what you need into ./holon.yaml. A running gateway applies
# changes after `holon routes reload` or SIGHUP. `holon config reference` lists every setting.
gateway:
  trusted_proxies: [10.0.0.0/8]       # proxies whose X-Forwarded-For is trusted

  rate_limits:                        # a request counts against the first limit that matches
    - {name: sign-in, requests: 10, per: 1m, by: address, for: ["route:sign-in", "route:register"]}
    - {name: search, requests: 5, per: 1s, burst: 20, for: ["service:search"]}
    - {name: default, requests: 600, per: 1m}

  routes:
    - name: shop                      # http://gateway/shop/carts/7 becomes http://10.0.0.11:9000/carts/7
      path: /shop/{rest...}
      strip: /shop
      upstreams:
        - {url: "http://10.0.0.11:9000", version: 1.4.0, check: {http: /health}}
        - {url: "http://10.0.0.12:9000", version: 1.4.0, check: {http: /health}}
        - {url: "http://10.0.0.13:9000", version: 1.5.0, check: {http: /health}}
      weights:                        # one request in ten goes to the new version
        - {version: 1.4.0, weight: 9}
        - {version: 1.5.0, weight: 1}

    - name: search                    # public, also for browsers on another origin
      hosts: [search.example.com]
      path: /{query...}
      methods: [GET]
      auth: none
      timeout: 2s
      upstreams: [{url: "http://10.0.0.21:9200"}]
      cors: {origins: ["https://www.example.com"]}

    - name: feed                      # server-sent events and WebSocket, for signed-in users
      path: /feed                     # in a browser: new EventSource("https://api.example.com/feed?access_token=" + token)
      streams: true
      upgrade: true
      cors: {origins: ["https://www.example.com"]}
      upstreams: [{url: "http://10.0.0.31:7000"}]

    - name: reports                   # only for users with the role
      path: /reports/{id}
      roles: [admin]
      rewrite: /v2/documents/{id}
      upstreams: [{url: "https://reports.example.com:443"}]

    - name: greeter                   # gRPC; clients need TLS, or gateway.http2: always
      path: /helloworld.Greeter/{method}
      grpc: true
      upstreams: [{url: "http://10.0.0.41:50051", check: {grpc: true}}]

    - name: people-v1                 # an old path for one of a module's routes
      path: /v1/people/{id}
      service: user
      rewrite: /users/{id}
