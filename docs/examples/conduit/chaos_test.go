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

// TestLoad and TestSite are the command and the check of a chaos run:
//
//	conduit chaos --for 1m --check 'go test -count=1 -run TestSite' -- go test -count=1 -run TestLoad

// TestChaosFindsNothing runs for a minute, which is enough for each kind of fault.
func TestChaosFindsNothing(t *testing.T) {
	testenv.LongProof(t)
	c := command("chaos", "--seed", "1", "--for", "1m",
		"--check", asConduit+`= "$CONDUIT_TEST" -test.run '^TestSite$'`, "--", "env", asConduit+"=", os.Args[0], "-test.run", "^TestLoad$")
	c.Env = append(c.Env, "CONDUIT_TEST="+os.Args[0])
	said, err := c.CombinedOutput()
	require.NoError(t, err, "%s", said)
}

// retryFor is how long a visitor retries a request. On a busy machine, several outages in a row take more than a minute.
const retryFor = 5 * time.Minute

// visitor retries a request while a part of the site is down.
type visitor struct {
	client

	// unsure counts the responses 504, after which a request may have had its effect. After a 503 it must have had none.
	unsure int
}

// underChaos returns a visitor of the run's gateway, and the folder of the run.
func underChaos(t *testing.T) (v *visitor, dir string) {
	t.Helper()
	url := os.Getenv("CHAOS_URL")
	if url == "" {
		t.Skip("conduit chaos runs this test")
	}
	v = new(visitor)
	send := senderTo(t, strings.TrimPrefix(url, "http://"))
	v.client = client{t: t, send: func(method, path, token, body string) (int, []byte) {
		for giveUp, tick := time.Now().Add(retryFor), time.Tick(20*time.Millisecond); ; <-tick {
			status, text := send(method, path, token, body)
			require.NotZero(t, status, "%s", text)
			if status == http.StatusGatewayTimeout {
				v.unsure++
			} else if status != http.StatusServiceUnavailable {
				return status, text
			}
			require.True(t, time.Now().Before(giveUp), "%s %s: %s", method, path, text)
		}
	}}
	return v, os.Getenv("CHAOS_DIR")
}

// written is what a round of TestLoad leaves for TestSite.
type written struct {
	Author string
	Slugs  []string
	Unsure int
}

// TestLoad has a new author sign up, write and read.
func TestLoad(t *testing.T) {
	me, dir := underChaos(t)
	w := written{Author: "ada" + os.Getenv("CHAOS_ROUND")}
	account := `"email":"` + w.Author + `@example.com","password":"correct horse"}}`
	code, _ := me.send(http.MethodPost, "/api/users", "", `{"user":{"username":"`+w.Author+`",`+account)
	require.Contains(t, []int{http.StatusCreated, http.StatusConflict}, code) // an earlier try may have worked
	me.token = me.do(200, "POST /users/login", `{"user":{`+account).text("user.token")
	me.do(200, "POST /profiles/ada1/follow").has("profile.following", "true")
	me.unsure = 0
	for i, tick := 0, time.Tick(200*time.Millisecond); i < 8; i++ {
		slug := me.do(201, "POST /articles", `{"article":{"title":"t","description":"d","body":"b","tagList":["go"]}}`).text("article.slug")
		w.Slugs = append(w.Slugs, slug)
		me.do(201, "POST /articles/"+slug+"/comments", `{"comment":{"body":"yes"}}`)
		me.do(200, "POST /articles/"+slug+"/favorite").has("article.favoritesCount", "1")
		me.do(200, "PUT /articles/"+slug, `{"article":{"body":"better"}}`)
		me.do(200, "GET /articles/feed")
		me.do(200, "GET /articles?tag=go&author="+w.Author+"&favorited="+w.Author)
		me.do(200, "GET /user").has("user.username", w.Author)
		<-tick
	}
	w.Unsure = me.unsure
	text, err := json.Marshal(w)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dir, w.Author+".json"), text, 0o600))
}

// TestSite checks that all articles and comments are there, and that a retry has added one only after a 504.
func TestSite(t *testing.T) {
	anyone, dir := underChaos(t)
	files, err := filepath.Glob(filepath.Join(dir, "*.json"))
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		var w written
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		require.NoError(t, json.Unmarshal(text, &w))
		extra := int(anyone.do(200, "GET /articles?author="+w.Author).at("articlesCount").(float64)) - len(w.Slugs)
		for _, slug := range w.Slugs {
			anyone.do(200, "GET /articles/"+slug).has("article.body", "better", "article.favoritesCount", "1")
			extra += len(anyone.do(200, "GET /articles/"+slug+"/comments").has("comments.0.author.username", w.Author).at("comments").([]any)) - 1
		}
		require.LessOrEqual(t, extra, w.Unsure, "articles and comments of %s are there twice", w.Author)
	}
}
