package idp

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"golang.org/x/oauth2"
)

const (
	gitHubIssuer = "https://github.com/login/oauth"
	gitHubAPI    = "https://api.github.com"
)

// gitHub is the protocol of GitHub, which has no ID tokens. Its REST API describes the user.
type gitHub struct{ http *http.Client }

func (g gitHub) server(context.Context) (*server, error) {
	endpoint := oauth2.Endpoint{
		AuthURL: gitHubIssuer + "/authorize", TokenURL: gitHubIssuer + "/access_token", AuthStyle: oauth2.AuthStyleInParams,
	}
	return &server{endpoint: endpoint, scopes: []string{"user:email"}, options: []oauth2.AuthCodeOption{selectAccount}, user: g.user}, nil
}

func (gitHub) hasIssuer(issuer string) bool { return issuer == gitHubIssuer }

// user identifies a user by the numeric ID, because a login can pass to another person. The profile's address is only a public one, so
// the primary address comes from the list of addresses.
func (g gitHub) user(ctx context.Context, token *oauth2.Token, _ string) (User, error) {
	var profile struct {
		ID    int64  `json:"id"`
		Login string `json:"login"`
		Name  string `json:"name"`
	}
	if err := g.get(ctx, token, "/user", &profile); err != nil {
		return User{}, fmt.Errorf("read the user's profile: %w", err)
	}
	if profile.ID <= 0 {
		return User{}, errors.New("the user's profile has no ID")
	}
	var addresses []struct {
		Email      string `json:"email"`
		IsPrimary  bool   `json:"primary"`
		IsVerified bool   `json:"verified"`
	}
	if err := g.get(ctx, token, "/user/emails?per_page=100", &addresses); err != nil {
		return User{}, fmt.Errorf(`read the user's addresses, for which a GitHub App needs the permission "Email addresses": %w`, err)
	}
	user := User{Issuer: gitHubIssuer, Subject: strconv.FormatInt(profile.ID, 10), Name: cmp.Or(profile.Name, profile.Login)}
	for _, address := range addresses {
		if address.IsPrimary {
			user.Email = address.Email
			user.IsEmailVerified = address.IsVerified
		}
	}
	return user, nil
}

func (g gitHub) get(ctx context.Context, token *oauth2.Token, path string, into any) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, gitHubAPI+path, nil)
	if err != nil {
		return err
	}
	request.Header.Set("Accept", "application/vnd.github+json")
	token.SetAuthHeader(request)
	response, err := g.http.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }() // the body was only read
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: status %d", path, response.StatusCode)
	}
	return json.NewDecoder(response.Body).Decode(into)
}
