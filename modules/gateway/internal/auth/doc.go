// Package auth authenticates the gateway's requests: it turns a JWT or an API key into a principal. It is holon's machinery, and has
// no HTTP code of its own.
//
// [Authenticator] is the entry point, and caches verified tokens. It uses these parts:
//
//   - One verifier for each issuer checks signatures and claims (verifier.go, claims.go).
//   - [Keyring] has the public keys of the user module, and [Issuers] those of external issuers (jwks.go parses them). Both use a
//     keyCache, which refreshes the keys in the background and saves them to disk.
//   - [Revocations] polls the user module for revoked tokens, roles and API keys.
//   - [AdminChecker] checks that an admin has not been demoted.
//   - [APIKeys] checks API keys with the user module and caches the replies.
package auth
