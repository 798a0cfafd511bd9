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
// After a restore from a backup, the user module may no longer have the gateway's last entry. The gateway then loads the whole list
// again. It keeps the unexpired entries that the new list lacks, and marks them as lost. The numbers in the restored data mean nothing
// for a lost entry, so the time in the session's ID decides whether the entry applies. Revoked API keys are in the list only for this
// case.
package auth
