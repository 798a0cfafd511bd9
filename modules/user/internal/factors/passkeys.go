package factors

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"errors"

	"github.com/go-webauthn/webauthn/protocol"
	"github.com/go-webauthn/webauthn/webauthn"

	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/factors/db"
	"holon/modules/user/internal/sites"
	"holon/transport/status"
)

// signInPurpose is the purpose of a ticket that holds a passkeySignIn.
const signInPurpose = "passkey sign-in"

var errWrongPasskey = status.New(status.Unauthenticated, "wrong_passkey", "the passkey was not accepted").
	With(status.DetailHint, "it may have been removed from the account: use another passkey, or sign in another way")

// passkeySignIn is the state between BeginPasskeySignIn and SignInWithPasskey. SignInToken is empty for a passkey alone.
type passkeySignIn struct {
	ceremony
	SignInToken string `json:"sign_in_token,omitempty"`
}

// beginPasskey makes the challenge for a new passkey, and adds it to the setup.
func (s *Service) beginPasskey(ctx context.Context, a core.Account, host string, state *setup) (user.FactorChallenge, error) {
	site, party, err := s.findRelyingParty(ctx, host)
	if err != nil {
		return user.FactorChallenge{}, err
	}
	u, err := s.readPasskeyUser(ctx, site, a)
	if err != nil {
		return user.FactorChallenge{}, err
	}
	creation, session, err := party.BeginRegistration(u) // the options exclude the devices that have one of u's passkeys
	if err != nil {
		return user.FactorChallenge{}, err
	}
	state.Passkey = ceremony{site, *session}
	options, err := json.Marshal(creation.Response)
	return user.FactorChallenge{Options: options}, err
}

// confirmPasskey checks a new passkey, and returns the function that stores it.
func (s *Service) confirmPasskey(ctx context.Context, state setup, response []byte) (proof, error) {
	party, err := s.relyingParty(state.Passkey.Site)
	if err != nil {
		return nil, err
	}
	var c *webauthn.Credential
	parsed, err := protocol.ParseCredentialCreationResponseBytes(response)
	if err == nil {
		c, err = party.CreateCredentialContext(ctx, passkeyUser{accountID: state.AccountID}, state.Passkey.Session, parsed)
	}
	if err != nil {
		s.logRefusal(ctx, state.AccountID, err)
		return nil, status.New(status.Invalid, "wrong_passkey", "the passkey was not accepted").WithField("credential", "was not accepted").
			With(status.DetailHint, "create it on the site that requested the challenge, with a device that checks a PIN or a fingerprint")
	}
	transports, err := json.Marshal(c.Transport)
	if err != nil {
		return nil, err
	}
	domain := state.Passkey.Site.PasskeyDomain
	main, _ := s.sites.Main() // without a main site, no passkey is for it
	return func(ctx context.Context, q *db.Queries) error {
		added, err := q.AddPasskey(ctx, db.AddPasskeyParams{
			FactorID: state.FactorID, CredentialID: c.ID, RpID: domain, ForMainSite: domain == main.PasskeyDomain, PublicKey: c.PublicKey,
			Transports: string(transports), Flags: int64(c.Flags.ProtocolValue()), SignCount: int64(c.Authenticator.SignCount),
		})
		if err == nil && added == 0 {
			return status.New(status.Conflict, "passkey_taken", "an account already has this passkey")
		}
		return err
	}, nil
}

// BeginPasskeySignIn returns the challenge for a sign-in with a passkey.
func (s *Service) BeginPasskeySignIn(ctx context.Context, r user.BeginPasskeySignInRequest) (user.FactorChallenge, error) {
	site, party, err := s.findRelyingParty(ctx, r.Host)
	if err != nil {
		return user.FactorChallenge{}, err
	}
	assertion, session, err := party.BeginDiscoverableLogin()
	if err != nil {
		return user.FactorChallenge{}, err
	}
	// The list only guides the browser, and stays out of the ticket. SignInWithPasskey checks the account itself.
	if r.SignInToken != "" {
		if assertion.Response.AllowedCredentials, err = s.allowedPasskeys(ctx, site, r.SignInToken); err != nil {
			return user.FactorChallenge{}, err
		}
	}
	options, err := json.Marshal(assertion.Response)
	if err != nil {
		return user.FactorChallenge{}, err
	}
	ticket, err := s.tickets.Seal(ctx, signInPurpose, passkeySignIn{ceremony{site, *session}, r.SignInToken}, ticketTTL)
	return user.FactorChallenge{Ticket: ticket, Options: options}, err
}

// allowedPasskeys returns the passkeys that the account of a sign-in token has for a site.
func (s *Service) allowedPasskeys(ctx context.Context, site sites.Site, token string) ([]protocol.CredentialDescriptor, error) {
	a, err := s.signIns.Pending(ctx, token)
	if err != nil {
		return nil, err
	}
	u, err := s.readPasskeyUser(ctx, site, a)
	if err == nil && len(u.passkeys) == 0 {
		return nil, status.New(status.NotFound, "no_passkey", "the account has no passkey for %s", site.PasskeyDomain).
			With(status.DetailHint, "use a code or a recovery code, or sign in on the site where you added the passkey")
	}
	return webauthn.Credentials(u.WebAuthnCredentials()).CredentialDescriptors(), err
}

// SignInWithPasskey checks the response to a challenge, and opens a session for the passkey's account.
func (s *Service) SignInWithPasskey(ctx context.Context, r user.SignInWithPasskeyRequest) (user.Session, error) {
	var state passkeySignIn
	if err := s.tickets.Open(ctx, signInPurpose, r.Ticket, &state); err != nil {
		return user.Session{}, err
	}
	response, err := protocol.ParseCredentialRequestResponseBytes(r.Credential)
	if err != nil {
		return user.Session{}, errWrongPasskey
	}
	stored, err := s.findPasskey(ctx, state, response.RawID)
	if err != nil {
		return user.Session{}, err
	}
	c, err := s.verifyPasskey(ctx, state, stored, response)
	if err != nil {
		return user.Session{}, err
	}
	in := core.SignIn{AccountID: stored.AccountID, Token: state.SignInToken, Client: r.Client, Replaces: r.Replaces}
	return s.openSession(ctx, in, func(ctx context.Context, q *db.Queries) error {
		if err := s.tickets.Use(ctx, r.Ticket); err != nil {
			return err
		}
		used, err := q.UsePasskey(ctx, db.UsePasskeyParams{
			FactorID: stored.Passkey.FactorID, SignCount: int64(c.Authenticator.SignCount), Flags: int64(c.Flags.ProtocolValue()),
		})
		if err != nil || used == 0 {
			return cmp.Or(err, error(errWrongPasskey))
		}
		return s.markUsed(ctx, q, stored.Passkey.FactorID)
	})
}

// findPasskey returns a passkey of the site. After a sign-in token, it must belong to that token's account.
func (s *Service) findPasskey(ctx context.Context, state passkeySignIn, credentialID []byte) (db.PasskeyRow, error) {
	stored, err := read(ctx, s, func(q *db.Queries, ctx context.Context) (db.PasskeyRow, error) {
		return q.Passkey(ctx, db.PasskeyParams{CredentialID: credentialID, RpID: state.Site.PasskeyDomain})
	})
	if errors.Is(err, sql.ErrNoRows) {
		return stored, errWrongPasskey
	}
	if err != nil || state.SignInToken == "" {
		return stored, err
	}
	a, err := s.signIns.Pending(ctx, state.SignInToken)
	if err == nil && a.ID != stored.AccountID {
		return stored, errWrongPasskey
	}
	return stored, err
}

// verifyPasskey checks the signature of a response, and returns the passkey with its new flags and counter.
func (s *Service) verifyPasskey(ctx context.Context, state passkeySignIn, stored db.PasskeyRow,
	response *protocol.ParsedCredentialAssertionData,
) (c *webauthn.Credential, err error) {
	party, err := s.relyingParty(state.Site)
	if err != nil {
		return nil, err
	}
	u := passkeyUser{accountID: stored.AccountID, passkeys: []db.Passkey{stored.Passkey}}
	if state.SignInToken == "" {
		_, c, err = party.ValidatePasskeyLogin(func(_, _ []byte) (webauthn.User, error) { return u, nil }, state.Session, response)
	} else { // a device that was given a list of passkeys may leave out the user handle
		state.Session.UserID = u.WebAuthnID()
		c, err = party.ValidateLogin(u, state.Session, response)
	}
	if err == nil && c.Authenticator.CloneWarning {
		err = errors.New("the signature counter has not grown, so the passkey may have been copied")
	}
	if err != nil {
		s.logRefusal(ctx, stored.AccountID, err)
		return nil, errWrongPasskey
	}
	return c, nil
}

// logRefusal logs why a passkey was refused, which the client does not learn.
func (s *Service) logRefusal(ctx context.Context, accountID string, err error) {
	s.refusalLog.Do(func() { s.log.WarnContext(ctx, "a passkey was refused", "user", accountID, "error", err.Error()) })
}

func (s *Service) findRelyingParty(ctx context.Context, host string) (sites.Site, *webauthn.WebAuthn, error) {
	site, err := s.sites.Find(ctx, host)
	if err != nil {
		return site, nil, err
	}
	party, err := s.relyingParty(site)
	return site, party, err
}

func (s *Service) readPasskeyUser(ctx context.Context, site sites.Site, a core.Account) (passkeyUser, error) {
	passkeys, err := read(ctx, s, func(q *db.Queries, ctx context.Context) ([]db.Passkey, error) {
		return q.PasskeysOf(ctx, db.PasskeysOfParams{AccountID: a.ID, RpID: site.PasskeyDomain})
	})
	return passkeyUser{accountID: a.ID, name: a.Name, email: a.Email, passkeys: passkeys}, err
}
