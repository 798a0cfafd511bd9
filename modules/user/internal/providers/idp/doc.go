// Package idp is the client of identity providers: any issuer of OpenID Connect, and presets for Google, Microsoft and GitHub. It is
// internal to the user module, and knows no accounts.
//
// A [Client] uses the authorization code flow with PKCE. [Client.AuthorizationURL] sends a browser to the provider, and [Client.Identify]
// turns the provider's response into a [User]. The provider's tokens never leave this package. A client contacts its provider only
// during these two calls, so a provider that is down affects nothing else.
package idp
