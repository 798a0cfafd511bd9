package systemtest

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

// builtInConfig gives Schemathesis IDs that exist. Its argument is the ID of an account.
const builtInConfig = `
dictionaries.accounts.values = [%[1]q]
dictionaries.names.values = ["shop"]

[[operations]]
include-operation-id = ["get-user", "update-user"]
parameters."path.id" = {dictionary = "accounts", probability = 0.7}

[[operations]]
include-operation-id = ["set-roles", "suspend-user", "unsuspend-user"]
parameters."path.id" = %[1]q

[[operations]]
include-path-regex = '^/registry/services/'
parameters."path.name" = {dictionary = "names", probability = 0.7}
parameters."path.id" = {dictionary = "names", probability = 0.7}

# A registry that has just started responds with 503 here, so that Prometheus keeps its targets.
[[operations]]
include-operation-id = "list-targets"
checks.not_a_server_error.expected-statuses = ["2xx", "4xx", "503"]

# In OpenAPI 3.1 the schema describes the whole stream, which is a string. Schemathesis would apply it to each parsed event.
[[operations]]
include-operation-id = "watch-services"
checks.response_schema_conformance.enabled = false
`

// TestSchemathesisOnBuiltInModules checks that generated requests cause no 500, and no response that differs from the OpenAPI document.
func TestSchemathesisOnBuiltInModules(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	requireTools(t, "schemathesis")
	// Without a limit on wrong passwords, because the generated ones would end in nothing but 429.
	program := nodetest.Program{Path: binary, Env: []string{"HOLON_USER_GUESSES=0"}}
	forUsers := []string{"register", "get-current-user", "list-sessions", "sign-out", "place-order", "list-orders"}
	forAdmins := []string{"list-users", "get-user", "update-user", "set-roles", "suspend-user", "list-services"}

	eachEngineAndUser(t, program, "admin", func(t *testing.T, run schemathesisRun, user string) {
		run.config = fmt.Sprintf(builtInConfig, (&apiClient{t: t, url: run.node.URL}).register("ada@example.com"))
		want := forUsers
		run.signUp = signUpWith(program, run.node)
		if user == "admin" {
			want = slices.Concat(forUsers, forAdmins)
			run.signUp = signUpWith(program, run.node, "user", "promote")
		}
		require.Subset(t, run.run(t), want, "too few operations have succeeded")
	})
}

// grantsConfig gives Schemathesis IDs that exist. Its arguments are the IDs of a foundation and of a document.
const grantsConfig = `
parameters."path.org" = %q
dictionaries.rows.values = [1, 2, 3]
dictionaries.documents.values = [%q]
dictionaries.amounts.values = [0, 100]

[[operations]]
include-path-regex = '/(applications|funds)'
parameters."path.id" = {dictionary = "rows", probability = 0.8}
parameters."body.fund_id" = {dictionary = "rows", probability = 0.8}
parameters."body.granted_cents" = {dictionary = "amounts", probability = 0.8}

[[operations]]
include-operation-id = "remove-document"
parameters."path.id" = {dictionary = "documents", probability = 0.8}

# TestSchemathesisOnBuiltInModules has these operations.
[[operations]]
include-tag = "user"
enabled = false

# The user might lose the rights that the other operations need.
[[operations]]
include-path-regex = '/members/'
enabled = false

# Schemathesis would wait for the first event.
[[operations]]
include-operation-id = "watch-applications"
enabled = false
`

// TestSchemathesisOnGrants is TestSchemathesisOnBuiltInModules for the example product.
func TestSchemathesisOnGrants(t *testing.T) {
	testenv.Slow(t)
	requireTools(t, "schemathesis")
	program := buildGrants(t)
	t.Parallel()

	eachEngineAndUser(t, program, "staff", func(t *testing.T, run schemathesisRun, user string) {
		signUpApplicant := sync.OnceValues(signUpWith(program, run.node))
		owner := newClientWith(t, run.node, signUpWith(program, run.node))
		foundation := owner.foundForGrants()
		signUpStaff := signUpWith(program, run.node, "org", "add", foundation, "--role", "reviewer", "--role", "admin")
		run.config = fmt.Sprintf(grantsConfig, foundation, addApplications(t, foundation, newClientWith(t, run.node, signUpApplicant), owner))
		want := []string{"create-application", "list-applications", "get-application", "list-documents", "list-funds"}
		run.signUp = signUpApplicant
		if user == "staff" {
			want = append(want, "add-fund", "export-payouts", "list-reviews", "add-review", "list-org-members", "invite-to-org", "create-org-key")
			run.signUp = signUpStaff
		} else {
			want = append(want, "edit-application", "submit-application", "remove-document")
		}
		require.Subset(t, run.run(t), want, "too few operations have succeeded")
	})
}

// buildGrants builds the example product. In the workspace, Go reuses the compiled packages of holon.
func buildGrants(t *testing.T) nodetest.Program {
	t.Helper()
	workspace, err := filepath.Abs(filepath.Join("..", "..", ".ci", "go.work"))
	require.NoError(t, err)
	return nodetest.Build(t, "docs/examples/grants", "GOWORK="+workspace)
}

func newClientWith(t *testing.T, node *process, signUp func() (string, error)) *apiClient {
	t.Helper()
	token, err := signUp()
	require.NoError(t, err)
	return &apiClient{t: t, url: node.URL, token: token}
}

// addApplications adds a submitted application, a reviewed one, and a draft with a document. It returns the document's ID.
func addApplications(t *testing.T, foundation string, applicant, reviewer *apiClient) (documentID string) {
	t.Helper()
	applications := "/orgs/" + foundation + "/applications"
	for range 3 {
		applicant.expect(201, "POST", applications, `{"title":"Mural","summary":"A wall","fund_id":1,"cents":5000}`)
	}
	applicant.expect(200, "POST", applications+"/1/submission", "")
	applicant.expect(200, "POST", applications+"/2/submission", "")
	reviewer.expect(201, "POST", applications+"/2/reviews", `{"score":4,"comment":"Good"}`)
	require.Eventually(t, func() bool {
		response, err := applicant.send("GET", applications+"/2", "")
		return err == nil && strings.Contains(string(response.body), `"reviewed"`)
	}, time.Minute, 10*time.Millisecond)
	upload := "/files/" + foundation + "/?application=3&name=plan.pdf"
	return applicant.expect(201, "POST", upload, "%PDF-1.7", "Content-Type", "application/pdf").field(t, "id")
}

// eachEngineAndUser runs a test on SQLite and PostgreSQL, for a plain and a privileged user, each time with a new node. Those runs are
// thorough, and Deep. The gate has one short run, as the privileged user on PostgreSQL, which refuses more values than SQLite.
func eachEngineAndUser(t *testing.T, program nodetest.Program, privileged string, test func(t *testing.T, run schemathesisRun, user string)) {
	t.Helper()
	for _, c := range []struct {
		effort, engine, user string
	}{
		{"short", "postgres", privileged},
		{"thorough", "postgres", privileged}, {"thorough", "postgres", "plain"}, {"thorough", "sqlite", privileged}, {"thorough", "sqlite", "plain"},
	} {
		t.Run(c.effort+"-"+c.engine+"-"+c.user, func(t *testing.T) {
			isThorough := c.effort == "thorough"
			if isThorough {
				testenv.Deep(t)
			}
			t.Parallel()
			takeCore(t)
			test(t, schemathesisRun{node: startOnEngine(t, program, c.engine), isThorough: isThorough}, c.user)
		})
	}
}

// startOnEngine starts a node of a program on SQLite or on PostgreSQL.
func startOnEngine(t *testing.T, program nodetest.Program, engine string) *process {
	t.Helper()
	if engine == "sqlite" {
		return startProgram(t, program, t.TempDir())
	}
	database := postgrestest.Database(t)
	program.Run(t, "db", "init", database)
	return startProgram(t, program, t.TempDir(), "--database", database)
}

// signUpWith returns a function that creates an account, and returns its access token. If there is a command, it first runs that
// with the account's address, to give it roles.
func signUpWith(program nodetest.Program, node *process, command ...string) func() (string, error) {
	client := &apiClient{t: node.t, url: node.URL}
	return func() (string, error) {
		email := strings.ToLower(rand.Text()) + "@example.com"
		credentials := `"email":"` + email + `","password":"correct horse"}`
		if _, err := client.send("POST", "/users", `{"name":"Tester",`+credentials); err != nil {
			return "", err
		}
		if command != nil {
			if out, err := program.Command(slices.Concat(command, []string{email, "--config", "none", "--data-dir", node.Dir})...).CombinedOutput(); err != nil {
				return "", fmt.Errorf("run %v: %w: %s", command, err, out)
			}
		}
		response, err := client.send("POST", "/sessions", "{"+credentials)
		if err != nil {
			return "", err
		}
		if response.code != http.StatusCreated {
			return "", fmt.Errorf("sign in: %s", response.body)
		}
		var session struct {
			AccessToken string `json:"access_token"`
		}
		err = json.Unmarshal(response.body, &session)
		return session.AccessToken, err
	}
}
