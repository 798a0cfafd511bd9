package routes

import "holon/configs"
import "time"
import "holon/transport/web"

type CORS struct {
	Origins     []string
	Methods     []string
	Headers     []string
	Expose      []string
	Credentials bool
	MaxAge      time.Duration
}

func (*CORS) Defaults()
func (CORS) Validate() error
func (CORS) Web() *web.CORS

type Check struct {
	HTTP        string
	TCP         bool
	GRPC        bool
	GRPCService string
	Every       time.Duration
	Rise        int
	Fall        int
}

type Diff struct {
	Added    []string
	Removed  []string
	Changed  []string
	Same     int
	Warnings []string
}

type Retry struct {
	Methods []string
	Keys    bool
	Off     bool
}

type Route struct {
	Name           string
	Hosts          []string
	Path           string
	Methods        []string
	Service        string
	Upstreams      []Upstream
	Version        string
	Weights        []Weight
	Guard          bool
	IdleTimeout    time.Duration
	Strip          string
	Rewrite        string
	EncodedSlashes bool
	RawPaths       bool
	PassHeaders    []string
	KeepRedirects  bool
	KeepHost       bool
	Timeout        time.Duration
	MaxBody        configs.Bytes
	Streams        bool
	Upgrade        bool
	GRPC           bool
	Auth           string
	Roles          []string
	Scopes         []string
	ForwardToken   bool
	RateLimit      string
	Priority       string
	Retry          Retry
	CORS           CORS
}

func (*Route) Defaults()
func (*Route) Passes(name string) bool
func (*Route) Warning() string

type Upstream struct {
	URL     string
	Version string
	Check   Check
}

func (*Upstream) Defaults()

type Weight struct {
	Version string
	Weight  int
}
