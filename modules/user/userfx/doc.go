// Package userfx declares the user module and its settings. Put [Module] into a program's list of modules, or [With] and [Options] for your
// own roles, routes or mail. Other modules call the user module through its contract, package holon/modules/user. docs/accounts.md is the
// guide, and this comment has the details.
//
// # Sessions
//
// The module stores only SHA-256 hashes of refresh tokens and API keys. A copied refresh token ends its session, and the log then has a
// warning. An admin lists and ends the sessions of another account by adding ?user_id=ID to the routes. API keys and users of other issuers
// get 403 from the routes that list or end sessions, change a password, set roles or suspend an account.
//
// On a full disk, a sign-in returns an access token without a session. With such an access token, DELETE /sessions/current ends all
// sessions of the account.
//
// A new password does not end the account's API keys, because only an operator can have created them.
//
// # Wrong passwords
//
// A wrong current_password counts like a wrong password at sign-in. A new email address brings no new attempts. A password that is reset,
// or set by an operator or a module, does bring new attempts. The IP address that used the reset link then counts as an address where the
// user has signed in. One IP address may get the 409 for a known email address as often as it may send wrong passwords.
//
// On PostgreSQL, the replicas count together in the database, and remember a user's IP address for 90 days. While the database is full, or
// needs more than 5 seconds for a write, each replica counts by itself. On SQLite, the node counts in memory.
//
// When too many users sign in at once, the module first serves the users who have signed in from their IP address before, and then the
// users with the fewest attempts.
//
// # Mailed links
//
// A request for a link needs no access token. It gets the same response after the same work for any address, even when the request is
// limited or the mail server is down. A link begins with user.mail.url, and never with a request's Host header. If a node writes mails into
// files and has no url, the links lead to the node's own HTTP port. A node without a gateway uses the port of http.addr on loopback.
//
// A link token has 130 random bits, and stands in the link's fragment, which browsers send to no server. If the URL of your own page
// already has a fragment, as in https://app.example.com/#/reset, the link adds ?token=TOKEN after that fragment. The module stores only the
// link token's SHA-256, so no link token is in the database, a backup, the event log or a log.
//
// Opening the built-in page does not use the link up, so a mail scanner does no harm. Your own page should likewise post the link token
// only when the user presses a button. A reset verifies the address, but does not sign the user in. Verifying an address changes the
// profile, and publishes user.updated. A pending address changes the profile's version, and publishes the event, only when its link is used.
//
// # Sending mail
//
// With an SMTP server or your own sender, the module also sends notices. The owner gets a notice of each changed or reset password, and the
// former address gets a notice of a changed address.
//
// The SMTP client logs in by PLAIN or LOGIN, and only over TLS or loopback. With a server that offers neither, it may use CRAM-MD5, SCRAM
// or NTLM. If user.mail.tls is starttls, a server that does not offer STARTTLS gets no mail. Certificates are verified against the system's
// authorities and the setting ca_file. Your own sender gets the same queue, retries and limits as SMTP.
//
//   - Each replica sends one mail at a time.
//   - If an attempt fails or exceeds user.mail.timeout, the next attempt follows after 5 seconds. The wait doubles up to 10 minutes.
//     Each attempt has a new link. The earlier links work until the server accepts an attempt, because their mails may have arrived.
//   - The module gives a mail up if the server refuses its recipient for good, or if it still fails after 24 hours. The log then has an
//     error. For seven days, "holon user mail" lists the mail, and "holon user resend" can queue it again.
//   - If a node crashes during an attempt, any replica sends the mail again within user.mail.timeout and one minute.
//   - Deleting an account removes its mails and links.
//
// # Limits on mail
//
// docs/limits.md has the numbers, which hold for all replicas together.
//
//   - Requests for links are limited for each email address and kind of link, and for each client. A client is an IPv4 address or an IPv6
//     /64, and private addresses are not counted. Beyond either limit, the response is 429 too_many_mails.
//   - A sign-up that sends a link counts towards the client's limit, and so does the link to a pending address.
//   - Mails that changes cause are limited for each kind and email address. The same limit applies to the links for one account's pending
//     addresses. A notice beyond the limit is dropped, and its change succeeds.
//   - When the queue is full, requests for links get 503 mail_queue_full. The metric holon_capacity_used{resource="mail_queue"} counts the
//     waiting mails.
//
// # Differences from OWASP ASVS
//
// The module follows the chapters on authentication (V6), sessions (V7) and self-contained tokens (V9) of OWASP ASVS 5.0, and the
// standard's rules for refresh tokens. These are all the exceptions, each with the requirement's number and level:
//
//   - 6.2.4 (level 1), 6.1.2, 6.2.11 and 6.2.12 (level 2) refuse common, breached and context-specific passwords. holon accepts any
//     password of 8 to 128 characters. Sign-ups that worked must keep working, and the words to refuse depend on your product. Check
//     passwords in your own sign-up.
//   - 6.3.3 (level 2) requires more than one factor. holon has only passwords. Use another issuer, or check a second factor in your module
//     before it calls IssueSession.
//   - 6.3.5 (level 3) notifies users of suspicious sign-ins. holon sends no such mail. Users see the IP address of each session in GET
//     /sessions.
//   - 6.3.6 (level 3) forbids email as a factor. In holon a reset link alone sets the password, because the link is a user's only way back
//     into an account. Without a mail server, a public node sends no such link.
//   - 6.3.7 (level 3) notifies users of a changed password or address. holon does so only with a mail server, and within the limits on
//     mail.
//   - 6.3.8 (level 3) hides who has an account. Sign-in and requests for links reveal nothing. Sign-up and a change of address respond 409
//     for a known address, because clients rely on that response.
//   - 6.4.6 (level 3) forbids an admin to choose a user's password. That holds for the role admin, but an operator has "holon user
//     set-password", because a node may have no mail server. Prefer "holon user send-reset".
//   - 6.5.5 (level 2) limits an out-of-band token to 10 minutes. A reset link lasts 10 minutes, but a verification link lasts 24 hours,
//     because it signs nobody in. The setting user.mail.verify_ttl shortens that time.
//   - 7.2.4 (level 1) ends the current session token at a new sign-in. holon leaves earlier sessions open, because a sign-in carries no
//     access token and may come from another device. A client should sign out first.
//   - 7.4.1 and 7.4.2 (level 1) forbid any use of an ended session. A gateway accepts the session's access token for up to 5 seconds, or
//     longer while the gateway is cut off. In return, no request waits for the user module or fails without it.
//   - 7.5.1 (level 2) authenticates the user again before a change of address. holon accepts the access token alone, because PATCH
//     /users/{id} must keep working. Such an address gets no reset link until the owner has used the password with it.
//   - 7.5.2 (level 2) and 7.5.3 (level 3) authenticate the user again before ending sessions, and before other sensitive operations. holon
//     accepts the access token alone, even to delete an account. Ending a session gives a thief nothing, and DELETE /users/{id} must keep
//     working.
//   - 7.6.1 (level 2) ends a session together with the session at the identity provider. holon has no session for a bearer token of another
//     issuer, and accepts that bearer token until it expires. Have the issuer give its bearer tokens a short life.
//   - 10.4.5 (level 1) ends the session when a refresh token is used again. holon does so only after 30 seconds, and only when a later
//     refresh token has been used too. Otherwise a second tab or a lost response would sign the user out.
package userfx
