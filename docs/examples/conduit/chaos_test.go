package main

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
)

// A chaos run injects faults while TestLoad sends requests, and then uses TestNoLostOrRepeatedWrites to check the data:
//
//	conduit chaos --for 1m --check 'go test -count=1 -run TestNoLostOrRepeatedWrites' -- go test -count=1 -run TestLoad

// TestChaosFindsNothing checks that a chaos run reports no problem. One minute is enough to inject each kind of fault.
func TestChaosFindsNothing(t *testing.T) {
	testenv.LongProof(t)
	c := conduitCommand("chaos", "--seed", "1", "--for", "1m",
		"--check", runAsConduitEnv+`= "$CONDUIT_TEST" -test.run '^TestNoLostOrRepeatedWrites$'`, "--", "env", runAsConduitEnv+"=", os.Args[0], "-test.run", "^TestLoad$")
	c.Env = append(c.Env, "CONDUIT_TEST="+os.Args[0])
	output, err := c.CombinedOutput()
	require.NoError(t, err, "%s", output)
}

// retryTimeout is how long a visitor retries a request. On a busy machine, several outages in a row take more than a minute.
const retryTimeout = 5 * time.Minute

// visitor is a client that retries a request while a part of the site is down.
type visitor struct {
	client

	// gatewayTimeouts counts the 504 responses. After a 504 the request may have taken effect. After a 503 it must not have.
	gatewayTimeouts int
}

// newChaosVisitor returns a client for the gateway of the current chaos run, and the run's folder. Outside a run it skips the test.
func newChaosVisitor(t *testing.T) (v *visitor, dir string) {
	t.Helper()
	url := os.Getenv("CHAOS_URL")
	if url == "" {
		t.Skip("conduit chaos runs this test")
	}
	v = new(visitor)
	send := newHTTPSender(t, strings.TrimPrefix(url, "http://"))
	v.client = client{t: t, send: func(method, path, token, body string) (int, []byte) {
		for deadline, tick := time.Now().Add(retryTimeout), time.Tick(20*time.Millisecond); ; <-tick {
			status, text := send(method, path, token, body)
			require.NotZero(t, status, "%s", text)
			if status == http.StatusGatewayTimeout {
				v.gatewayTimeouts++
			} else if status != http.StatusServiceUnavailable {
				return status, text
			}
			require.True(t, time.Now().Before(deadline), "%s %s: %s", method, path, text)
		}
	}}
	return v, os.Getenv("CHAOS_DIR")
}

// roundResult records what one run of TestLoad wrote, so that TestNoLostOrRepeatedWrites can check it.
type roundResult struct {
	Author          string
	Slugs           []string
	GatewayTimeouts int
}

// TestLoad is the workload of a chaos run: a new author signs up, and then writes and reads articles.
func TestLoad(t *testing.T) {
	me, dir := newChaosVisitor(t)
	result := roundResult{Author: "ada" + os.Getenv("CHAOS_ROUND")}
	account := `"email":"` + result.Author + `@example.com","password":"correct horse"}}`
	code, _ := me.send(http.MethodPost, "/api/users", "", `{"user":{"username":"`+result.Author+`",`+account)
	require.Contains(t, []int{http.StatusCreated, http.StatusConflict}, code) // an earlier try may have worked
	me.token = me.do(200, "POST /users/login", `{"user":{`+account).textAt("user.token")
	me.do(200, "POST /profiles/ada1/follow").requireFields("profile.following", "true")
	me.gatewayTimeouts = 0
	for i, tick := 0, time.Tick(200*time.Millisecond); i < 8; i++ {
		slug := me.do(201, "POST /articles", `{"article":{"title":"t","description":"d","body":"b","tagList":["go"]}}`).textAt("article.slug")
		result.Slugs = append(result.Slugs, slug)
		me.do(201, "POST /articles/"+slug+"/comments", `{"comment":{"body":"yes"}}`)
		me.do(200, "POST /articles/"+slug+"/favorite").requireFields("article.favoritesCount", "1")
		me.do(200, "PUT /articles/"+slug, `{"article":{"body":"better"}}`)
		me.do(200, "GET /articles/feed")
		me.do(200, "GET /articles?tag=go&author="+result.Author+"&favorited="+result.Author)
		me.do(200, "GET /user").requireFields("user.username", result.Author)
		<-tick
	}
	result.GatewayTimeouts = me.gatewayTimeouts
	text, err := json.Marshal(result)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dir, result.Author+".json"), text, 0o600))
}

// TestNoLostOrRepeatedWrites checks that every article and comment of TestLoad exists. Each 504 response may explain one duplicate.
func TestNoLostOrRepeatedWrites(t *testing.T) {
	anyone, dir := newChaosVisitor(t)
	files, err := filepath.Glob(filepath.Join(dir, "*.json"))
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		var result roundResult
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		require.NoError(t, json.Unmarshal(text, &result))
		extra := int(anyone.do(200, "GET /articles?author="+result.Author).valueAt("articlesCount").(float64)) - len(result.Slugs)
		for _, slug := range result.Slugs {
			anyone.do(200, "GET /articles/"+slug).requireFields("article.body", "better", "article.favoritesCount", "1")
			extra += len(anyone.do(200, "GET /articles/"+slug+"/comments").requireFields("comments.0.author.username", result.Author).valueAt("comments").([]any)) - 1
		}
		require.LessOrEqual(t, extra, result.GatewayTimeouts, "articles and comments of %s are there twice", result.Author)
	}
}
