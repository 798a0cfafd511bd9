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
//
// # Access tokens
//
// An access token carries the user's roles, and the gateway verifies it with public keys, so a request needs no call to the user module.
// The cost is that a new role takes effect only at the next sign-in or refresh. The cache holds a verified access token under its digest,
// until the access token expires or its signing key is withdrawn.
//
// The client learns only what kind of fault its access token has. The cause names audiences and signing keys, which a stranger does not
// need to know, so only the operator sees it. The cost is that the developer of a client may need help from the operator, who finds the
// cause by the response's trace_id.
//
// The cause is also in the log, as "token refused". The log has at most ten such lines a minute, and has expired access tokens only at
// level debug.
//
// # External issuers
//
// An issuer's public keys come only from the URL in its setting jwks. The gateway ignores jku, jwk, x5u and x5c in a JWT's header, and
// never fetches what they name.
//
// The claim with the roles is a string, a list or an object, such as {"admin": {"41": "shop.example"}}. A member of an object grants its
// role if its value is true, or is an object or list that is not empty.
//
// # Signing keys
//
// The gateway fetches the user module's public keys every 15 seconds (gateway.key_refresh). The user module publishes a new signing key
// for one minute before it signs with it (user.key_lead). A gateway thus knows a signing key before it sees an access token signed with
// it, and can afford to fetch for unknown key IDs at most once in 30 seconds.
//
// A background goroutine does the fetching, and not the first request that needs a signing key. The fetch thus ends when the gateway
// module stops, and each request waits only as long as its own deadline allows.
//
// # Revocations
//
// The user module numbers its revocations in the order of their commits. An access token carries the latest number at the time of its
// issue (the claim rev) and its session (the claim sid), so no clock decides whether a revocation applies. Once a second, the gateway
// polls for the entries after its last one. It applies them to cached access tokens too, and appends them to revocations.jsonl in the
// node's folder.
//
// The cost is that a revoked access token works for about one more second, or for as long as the gateway cannot reach the user module.
// The polls of each gateway also cause three statements a second on an otherwise idle PostgreSQL server.
//
// A starting gateway loads the list before it accepts an access token. If the user module does not respond within 2 seconds, the gateway
// uses its saved list. A gateway knows the sign-out of one session for user.token_ttl, a revoked API key for 30 days, and other revocations
// for a day.
//
// After a restore from a backup, the user module may no longer have the gateway's last entry. The gateway then loads the whole list
// again. It keeps the unexpired entries that the new list lacks, and marks them as lost. The numbers in the restored data mean nothing
// for a lost entry, so the time in the session's ID decides whether the entry applies. Revoked API keys are in the list only for this
// case.
//
// The gateway keeps a lost entry for 30 days, also across restarts. It refuses the revoked API key, or all access tokens of the revoked
// session, even refreshed ones. It withholds a removed role from the sessions that were open at the removal. New sessions and new API keys
// work.
package auth
