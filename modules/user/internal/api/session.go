package api

import (
	"context"
	"encoding/base64"
	"time"

	"holon/modules/user"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/web"
)

type loginIn struct {
	Body struct {
		Email    string `json:"email" minLength:"1" maxLength:"254" example:"ada@example.com"`
		Password string `json:"password" minLength:"1" maxLength:"1024" example:"correct horse"`
	}
}

type loginOut struct {
	CacheControl string `header:"Cache-Control"`
	Body         user.Session
}

func (r *accountRoutes[P]) login(ctx context.Context, in *loginIn) (*loginOut, error) {
	deviceToken := web.DeviceTokenOf(ctx)
	if err := admitDevice(ctx, r.devices, user.IdentifyDeviceRequest{Email: in.Body.Email, DeviceToken: deviceToken}); err != nil {
		return nil, err
	}
	s, err := r.service.Login(ctx, user.LoginRequest{
		Email: in.Body.Email, Password: in.Body.Password, Client: clientIP(ctx), DeviceToken: deviceToken, Replaces: web.RefreshTokenOf(ctx),
	})
	return tokenResponse(ctx, s, err)
}

// admitDevice completes the rate limit of a route with AdmitsDevices.
func admitDevice(ctx context.Context, devices user.Devices, r user.IdentifyDeviceRequest) error {
	return web.AdmitDevice(ctx, func() string {
		device, _ := devices.IdentifyDevice(ctx, r) // after an error, the device is unknown and the rate limit holds
		return device.Name
	})
}

// refreshCookieTTL is the longest possible lifetime of a session, so that the browser never drops the cookie before the session ends.
const refreshCookieTTL = 365 * 24 * time.Hour

// tokenResponse builds the HTTP response for a sign-in or a token refresh. If the gateway is configured to keep tokens in a cookie, it
// sets that cookie too.
func tokenResponse(ctx context.Context, s user.Session, err error) (*loginOut, error) {
	if err != nil {
		return nil, err
	}
	s.TokenType = httpapi.SchemeOf(ctx)
	web.SetTokens(ctx, web.Tokens{
		Access: s.AccessToken, AccessTTL: time.Duration(s.ExpiresIn) * time.Second, Refresh: s.RefreshToken, RefreshTTL: refreshCookieTTL,
	})
	web.SetDeviceToken(ctx, s.DeviceToken)
	s.DeviceToken = ""
	return &loginOut{CacheControl: "no-store", Body: s}, nil
}

// jwk is a public key in the form of RFC 8037.
type jwk struct {
	KeyType   string `json:"kty"`
	Curve     string `json:"crv"`
	X         string `json:"x"`
	ID        string `json:"kid"`
	Use       string `json:"use"`
	Algorithm string `json:"alg"`
}

type jwksOut struct {
	CacheControl string `header:"Cache-Control"`
	Body         struct {
		Keys []jwk `json:"keys"`
	}
}

// publicKeys serves the public keys. Clients may cache them for 30 seconds, because a new key is published for longer than that before
// it signs.
func (r *accountRoutes[P]) publicKeys(ctx context.Context, _ *struct{}) (*jwksOut, error) {
	set, err := r.service.Keys(ctx, user.KeysRequest{})
	if err != nil {
		return nil, err
	}
	out := &jwksOut{CacheControl: "public, max-age=30"}
	out.Body.Keys = make([]jwk, len(set.Keys))
	for i, k := range set.Keys {
		out.Body.Keys[i] = jwk{KeyType: "OKP", Curve: "Ed25519", X: base64.RawURLEncoding.EncodeToString(k.Public),
			ID: k.ID, Use: "sig", Algorithm: "EdDSA"}
	}
	return out, nil
}
