package profilefx

import (
	"cmp"
	"context"
	"database/sql"
	"errors"

	"holon/modules/storage"
	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"

	"conduit/api"
	"conduit/profile"
)

var (
	errUsernameTaken      = api.FieldError(status.Conflict, "username", "has already been taken")
	errEmailTaken         = api.FieldError(status.Conflict, "email", "has already been taken")
	errInvalidCredentials = api.FieldError(status.Unauthenticated, "credentials", "invalid")
)

// SignUp creates the account in the user module, and then the profile in this module. The two writes share no transaction. If the second
// fails, another sign-up with the same email address and password creates the missing profile.
func (s *service) SignUp(ctx context.Context, r profile.Credentials) (profile.User, error) {
	if err := cmp.Or(checkCredentialsNotBlank(&r.Username, &r.Email, &r.Password), s.checkUsernameFree(ctx, r.Username, "")); err != nil {
		return profile.User{}, err
	}
	_, err := s.users.Register(ctx, user.RegisterRequest{Name: r.Username, Email: r.Email, Password: r.Password, Client: r.Client})
	if err != nil && status.CodeOf(err) != status.Conflict {
		return profile.User{}, translateError(err)
	}
	session, err := s.users.Login(ctx, user.LoginRequest{Email: r.Email, Password: r.Password, Client: r.Client})
	if status.CodeOf(err) == status.Unauthenticated {
		return profile.User{}, errEmailTaken
	}
	if err == nil {
		_, err = s.db.ExecContext(ctx, "INSERT INTO profiles (id, username) VALUES (?, ?)", session.UserID, r.Username)
	}
	return profile.User{Email: r.Email, Token: session.AccessToken, Username: r.Username}, translateError(err)
}

func (s *service) SignIn(ctx context.Context, r profile.Credentials) (profile.User, error) {
	if err := checkCredentialsNotBlank(nil, &r.Email, &r.Password); err != nil {
		return profile.User{}, err
	}
	session, err := s.users.Login(ctx, user.LoginRequest{Email: r.Email, Password: r.Password, Client: r.Client})
	if err != nil {
		return profile.User{}, translateError(err)
	}
	return s.loadUser(ctx, session.UserID, r.Email, session.AccessToken)
}

func (s *service) Current(ctx context.Context, r profile.Session) (profile.User, error) {
	account, err := s.users.Get(ctx, user.GetRequest{ID: contract.PrincipalOf(ctx).Subject})
	if err != nil {
		return profile.User{}, err
	}
	return s.loadUser(ctx, account.ID, account.Email, r.Token)
}

// Update accepts a new password without the current password, as the RealWorld specification requires. A new password ends all other
// sessions of the user.
func (s *service) Update(ctx context.Context, r profile.Changes) (profile.User, error) {
	me := contract.PrincipalOf(ctx)
	if me.Key != "" {
		return profile.User{}, api.FieldError(status.PermissionDenied, "token", "must not be an API key")
	}
	err := checkCredentialsNotBlank(r.Username, r.Email, r.Password)
	if err == nil && r.Username != nil {
		err = s.checkUsernameFree(ctx, *r.Username, me.Subject)
	}
	if err == nil && r.Email != nil {
		_, err = s.users.Update(ctx, user.UpdateRequest{ID: me.Subject, Email: r.Email})
	}
	if err == nil && r.Password != nil {
		_, err = s.passwords.SetPassword(ctx, user.SetPasswordRequest{ID: me.Subject, Password: *r.Password, Keep: user.SessionID(r.Token)})
	}
	if err == nil {
		_, err = s.db.ExecContext(ctx, `UPDATE profiles SET username = coalesce(?, username), bio = nullif(coalesce(?, bio), ''),
			image = nullif(coalesce(?, image), '') WHERE id = ?`, r.Username, r.Bio, r.Image, me.Subject)
	}
	if err != nil {
		return profile.User{}, translateError(err)
	}
	return s.Current(ctx, profile.Session{Token: r.Token})
}

func (s *service) loadUser(ctx context.Context, id, email, token string) (profile.User, error) {
	u := profile.User{Email: email, Token: token}
	err := s.db.QueryRowContext(ctx, "SELECT username, bio, image FROM profiles WHERE id = ?", id).Scan(&u.Username, &u.Bio, &u.Image)
	if errors.Is(err, sql.ErrNoRows) {
		err = errInvalidCredentials // the account has no profile, because its sign-up did not finish
	}
	return u, err
}

// checkUsernameFree fails if an account other than ownID has the username. Call it before writing to the user module.
func (s *service) checkUsernameFree(ctx context.Context, username, ownID string) error {
	var taken bool
	err := s.db.QueryRowContext(ctx, "SELECT EXISTS (SELECT 1 FROM profiles WHERE username = ? AND id <> ?)", username, ownID).Scan(&taken)
	if taken {
		return errUsernameTaken
	}
	return err
}

func checkCredentialsNotBlank(username, email, password *string) error {
	return cmp.Or(api.CheckNotBlank("username", username), api.CheckNotBlank("email", email), api.CheckNotBlank("password", password))
}

// translateError converts errors of the user module and of the database to the errors of the RealWorld specification.
func translateError(err error) error {
	switch code := status.CodeOf(err); {
	case storage.UniqueKey(err) == "profiles(username)":
		return errUsernameTaken
	case storage.UniqueKey(err) == "profiles(id)", code == status.Conflict:
		return errEmailTaken
	case code == status.Unauthenticated:
		return errInvalidCredentials
	case code == status.Invalid && len(status.From(err).Fields()["email"]) > 0:
		return api.FieldError(code, "email", "is invalid")
	}
	return err
}
