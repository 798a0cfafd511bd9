package main

import (
	"crypto/hmac"
	"crypto/sha256"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/docs/examples/recipes/internal/payment"
	"holon/modules"
	"holon/modules/broker"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
)

// This file has the manual's sample of a program's own webhook, for Slack's Events API.

var slackKind = broker.Kind{Name: "slack", Hook: func() broker.Hook { return &slackHook{} }}

type slackHook struct {
	Secret string `yaml:"secret" secret:"optional" help:"signing secret of the Slack app"`
}

type slackRequest struct {
	Challenge string
	EventID   string `json:"event_id"`
	Event     struct{ Type string }
}

func (h *slackHook) String() string { return "Slack's signature" }

func (h *slackHook) Open(broker.Env) (broker.Verifier, error) {
	if h.Secret == "" {
		return nil, errors.New("secret is not set: copy the app's signing secret from Slack")
	}
	return h.verify, nil
}

func (h *slackHook) verify(header http.Header, body []byte) (broker.Message, error) {
	sent, _ := strconv.ParseInt(header.Get("X-Slack-Request-Timestamp"), 10, 64)
	mac := hmac.New(sha256.New, []byte(h.Secret))
	fmt.Fprintf(mac, "v0:%d:%s", sent, body)
	isSigned := hmac.Equal([]byte(header.Get("X-Slack-Signature")), fmt.Appendf(nil, "v0=%x", mac.Sum(nil)))
	if !isSigned || time.Since(time.Unix(sent, 0)).Abs() > 5*time.Minute {
		return broker.Message{}, errors.New("the signature is wrong or too old")
	}
	var r slackRequest
	if json.Unmarshal(body, &r) == nil && r.Challenge != "" {
		return broker.Message{}, broker.ErrIgnore
	}
	return broker.Message{ID: r.EventID, Attributes: map[string]string{"type": r.Event.Type}, Body: body}, nil
}

func (h *slackHook) Respond(_ http.Header, body []byte) (contentType string, response []byte) {
	var r slackRequest
	_ = json.Unmarshal(body, &r)
	return "text/plain", []byte(r.Challenge)
}

func TestSlackHook(t *testing.T) {
	t.Parallel()
	hook := slackKind.Hook().(*slackHook)
	_, err := hook.Open(broker.Env{})
	require.ErrorContains(t, err, "secret is not set")
	hook.Secret = "sesame"
	var db *sql.DB
	m := payment.Module()
	m = m.With(fx.Populate(&db))
	n := modulestest.Start(t, modulestest.InProcess, []modules.Module{gatewayfx.Module(), m}, modulestest.Inlets(
		broker.Inlet{Name: "slack", Module: "payment", Kind: slackKind.Name, Hook: hook, Types: map[string]string{"app_mention": payment.WasSettled.Name}}))
	post := func(secret string, age time.Duration, body string) modulestest.Reply {
		sent, mac := fmt.Sprint(time.Now().Add(-age).Unix()), hmac.New(sha256.New, []byte(secret))
		mac.Write([]byte("v0:" + sent + ":" + body))
		return n.Do(t, modulestest.Request{Method: http.MethodPost, Path: "/hooks/slack", Body: body, Header: map[string]string{
			"X-Slack-Request-Timestamp": sent, "X-Slack-Signature": fmt.Sprintf("v0=%x", mac.Sum(nil)),
		}})
	}

	const challenge = `{"type":"url_verification","challenge":"3eZbrw1a"}`
	reply := post("sesame", 0, challenge)
	require.Equal(t, []any{http.StatusOK, "3eZbrw1a"}, []any{reply.Status, string(reply.Body)})
	post("other", 0, challenge).Problem(t, http.StatusUnauthorized, "hook_unverified")
	post("sesame", 6*time.Minute, challenge).Problem(t, http.StatusUnauthorized, "hook_unverified")

	reply = post("sesame", 0, `{"type":"event_callback","event_id":"Ev1","event":{"type":"app_mention"},"account":"ada"}`)
	require.Equal(t, []any{http.StatusOK, ""}, []any{reply.Status, string(reply.Body)})
	n.AwaitEvents(t)
	var account string
	require.NoError(t, db.QueryRowContext(t.Context(), `SELECT account FROM balances`).Scan(&account))
	require.Equal(t, "ada", account)
}
