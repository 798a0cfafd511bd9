package timeline

import (
	"encoding/json"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/tracedetail"
)

const formType = "application/x-www-form-urlencoded"

func TestRedactText(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"open https://shop.example/reset#abc123 today":               "open https://shop.example/*** today",
		"listening on http://127.0.0.1:8080":                         "listening on http://127.0.0.1:8080",
		"header Bearer abcdef123456":                                 "header Bearer ***",
		`got {"name":"Ada","password": "a \"b"}`:                     `got {"name":"Ada","password": ***}`,
		"{Name:Ada Password:two words}":                              "{Name:Ada Password:***}",
		`mutation { signIn(password: "x y") }`:                       `mutation { signIn(password: ***) }`,
		`converting driver.Value type string ("abc") to a int`:       `converting driver.Value type string (***) to a int`,
		"verify token: it has expired":                               "verify token: it has expired",
		`invalid input syntax for type uuid: "abc" (SQLSTATE 22P02)`: `invalid input syntax for type uuid: *** (SQLSTATE 22P02)`,
	} {
		require.Equal(t, want, redactText(text))
	}
}

func TestRedactNamedJSON(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, value, want string }{
		{"count", `9007199254740993`, `9007199254740993`},
		{"create token", `"abc"`, `"***"`},
		{"send code 3", `123456`, `"***"`},
		{"card.pin", `1234`, `"***"`},
		{"read card number", `"4111"`, `"***"`},
		{"make-backup-codes", `[["a"],["b"]]`, `"***"`},
		{"user.reset_password", `[{"code":"1","user":"ada"}]`, `[{"code":"***","user":"ada"}]`},
		{"invite", `"https://shop.example/join/abc"`, `"https://shop.example/***"`},
		{"sign in", `{"ticket":"abc","ticket_id":7}`, `{"ticket":"***","ticket_id":7}`},
		{"invite", `{"cut off`, ""},
	} {
		require.Equal(t, c.want, RedactNamedJSON(c.name, []byte(c.value)), c.name)
	}
}

func TestRedactBody(t *testing.T) {
	t.Parallel()
	longText := `["` + strings.Repeat("x", 2*maxTextBytes) + `"]`
	for _, c := range []struct{ contentType, text, want string }{
		{"application/json", `{"author":"Ada","n":1e400,"newPassword":"x","a":[{"api_keys":["k"]}]}`, `{"a":[{"api_keys":"***"}],"author":"Ada","n":1e400,"newPassword":"***"}`},
		{"application/json", `{"code":"123456","zip_code":"10115","passenger":"Ada"}`, `{"code":"***","passenger":"Ada","zip_code":"10115"}`},
		{"application/json", `{"password":"cut off`, ""},
		{"application/json", `"a bare secret"`, ""},
		{formType, `{"password":"sent by curl -d"}`, `{"password":"***"}`},
		{formType, `{"password":"invalid",}`, ""},
		{formType + "; charset=utf-8", "user=ada&pass%77ord=x&next=https%3A%2F%2Fa.example%2Fr%2Fabc&bare", "user=ada&pass%77ord=***&next=***&***"},
		{"application/json", longText, longText},
		{"application/json", `{"passwordconfirm":"x","refresh":"y","refreshed_at":1}`, `{"passwordconfirm":"***","refresh":"***","refreshed_at":1}`},
		{"application/json", `[{"name":"password","value":"x"},{"name":"city","value":"y"}]`, `[{"name":"password","value":"***"},{"name":"city","value":"y"}]`},
		{"application/json", `["/invites/01a2c5d8-1f7e-44c0-91a5-511390c16cfa","/reset?code=1&a=2","/reset#abc","/a/7"]`, `["/invites/***","/reset?code=***&a=2","/reset#***","/a/7"]`},
		{"application/json", `{"qr":"data:image/png;base64,AAAA","secret":"ABC","uri":"otpauth://totp/a:b?digits=6&secret=ABC"}`,
			`{"qr":"***","secret":"***","uri":"otpauth://totp/***"}`},
		{"text/plain", "hunter2", ""},
	} {
		require.Equal(t, c.want, redactBody(tracedetail.Body{Type: c.contentType, Text: c.text}, isSecretInRequest).Text, c.text)
	}
}

func TestRedactPath(t *testing.T) {
	t.Parallel()
	require.Equal(t, "/teams/7/invitations/***", redactPath("/teams/7/invitations/abc", "/teams/{id}/invitations/{token}"))
	require.Equal(t, "/go/***/***", redactPath("/go/a/b", "/go/{link...}"))
	const uuid, slug, token = "01a2c5d8-1f7e-74c0-91a5-511390c16cfa", "the-left-hand-of-darkness", "BMTC54N5JW7GULYF6RNGXZA2UK"
	require.Equal(t, "/"+uuid+"/"+slug+"/***", redactPath("/"+uuid+"/"+slug+"/"+token, "none"))
	require.Equal(t, "/orders/"+token, redactPath("/orders/"+token, "/orders/{id}"))
}

func TestPathWithoutTheAdminToken(t *testing.T) {
	t.Parallel()
	for _, token := range []string{"01a2c5d8-1f7e-44c0-91a5-511390c16cfa", "x7Kp2q", "481516", "k3j-9fz_a81b"} {
		for _, route := range []string{"none", "market", "/v1/{rest...}"} {
			require.Equal(t, "/v1/team-invites/7/***/", publicPath(httpapi.Request{Path: "/v1/team-invites/7/" + token + "/", Route: route}))
		}
		require.Equal(t, "/myOrders/"+token, publicPath(httpapi.Request{Path: "/myOrders/" + token, Route: "/myOrders/{id}"}))
	}
}

// FuzzRedactBody checks that a password is masked, whatever it contains and whatever stands beside it.
func FuzzRedactBody(f *testing.F) {
	f.Add(`a"b&c=`, "x y")
	f.Fuzz(func(t *testing.T, password, other string) {
		password = "SECRET" + password
		asJSON, err := json.Marshal(map[string]string{"password": password, "z": other})
		require.NoError(t, err)
		var members map[string]string
		require.NoError(t, json.Unmarshal([]byte(redactBody(tracedetail.Body{Text: string(asJSON)}, isSecretName).Text), &members))
		require.Equal(t, mask, members["password"])

		form := url.Values{"password": {password}, "z": {other}}.Encode()
		fields, err := url.ParseQuery(redactForm(form))
		require.NoError(t, err)
		require.Equal(t, []string{mask}, fields["password"])
	})
}
