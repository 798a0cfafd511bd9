package auth

import "time"

type Issuer struct {
	Name          string
	Issuer        string
	Audience      string
	AudienceClaim string
	JWKS          string
	InsecureJWKS  bool
	Algorithms    []string
	RolesClaim    string
	Roles         []string
	ScopesClaim   string
	MaxLifetime   time.Duration
}

func (*Issuer) Defaults()
func (*Issuer) Validate() error
