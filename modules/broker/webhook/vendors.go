package webhook

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"holon/modules/broker"
)

// maxStripeClockSkew is how far the timestamp of a Stripe request may be from the node's clock. Stripe's libraries allow the same age.
const maxStripeClockSkew = 5 * time.Minute

// verifyStripe verifies a request from Stripe. Snapshot events and thin events both have their id and their type in the body.
func verifyStripe(_ *incomingWebhookSettings, keys [][]byte, header http.Header, body []byte) (broker.Message, error) {
	var timestamp string
	var signatures []string // there are several while Stripe rolls a secret
	for item := range strings.SplitSeq(header.Get("Stripe-Signature"), ",") {
		switch name, value, _ := strings.Cut(item, "="); name {
		case "t":
			timestamp = value
		case "v1":
			signatures = append(signatures, value)
		}
	}
	if err := checkHMAC("Stripe-Signature", signatures, hex.EncodeToString, keys, timestamp+".", body); err != nil {
		return broker.Message{}, err
	}
	seconds, err := strconv.ParseInt(timestamp, 10, 64)
	if err != nil || time.Since(time.Unix(seconds, 0)).Abs() > maxStripeClockSkew {
		return broker.Message{}, errors.New("the timestamp in Stripe-Signature is not within 5 minutes of the receiver's clock: check that clock")
	}
	var event struct{ ID, Type string }
	_ = json.Unmarshal(body, &event) // newVendorMessage reports what is missing
	return newVendorMessage("stripe", map[string]string{"id": event.ID, "type": event.Type}, body, `the body's members "id" and "type"`)
}

// gitHubHeaders and shopifyHeaders name the header that each attribute of a message comes from.
var (
	gitHubHeaders = map[string]string{
		"id": "X-GitHub-Delivery", "type": "X-GitHub-Event", "hookid": "X-GitHub-Hook-ID", "enterprisehost": "X-GitHub-Enterprise-Host",
		"targettype": "X-GitHub-Hook-Installation-Target-Type", "targetid": "X-GitHub-Hook-Installation-Target-ID",
	}
	// X-Shopify-Event-Id cannot identify a message, because all webhooks that one action of a merchant causes share it.
	shopifyHeaders = map[string]string{
		"id": "X-Shopify-Webhook-Id", "type": "X-Shopify-Topic", "time": "X-Shopify-Triggered-At", "shopdomain": "X-Shopify-Shop-Domain",
		"apiversion": "X-Shopify-API-Version", "eventid": "X-Shopify-Event-Id", "subscription": "X-Shopify-Name", "test": "X-Shopify-Test",
		"action": "X-Shopify-Action", "handle": "X-Shopify-Handle", "resourceid": "X-Shopify-Resource-Id",
	}
)

// verifyGitHub verifies a request from GitHub. It ignores the ping that GitHub sends to a new webhook, which would otherwise reach the
// inlet's default topic.
func verifyGitHub(_ *incomingWebhookSettings, keys [][]byte, header http.Header, body []byte) (broker.Message, error) {
	encode := func(digest []byte) string { return "sha256=" + hex.EncodeToString(digest) }
	if err := checkHMAC("X-Hub-Signature-256", header.Values("X-Hub-Signature-256"), encode, keys, "", body); err != nil {
		return broker.Message{}, err
	}
	if header.Get("X-GitHub-Event") == "ping" {
		return broker.Message{}, broker.ErrIgnore
	}
	// Recognise a form by its first bytes, because the signature does not cover Content-Type. A broken form is parked as it is.
	if bytes.HasPrefix(body, []byte("payload=")) {
		if form, err := url.ParseQuery(string(body)); err == nil {
			body = []byte(form.Get("payload"))
		}
	}
	return newVendorMessage("github", copyHeaders(header, gitHubHeaders), body, "the headers X-GitHub-Delivery and X-GitHub-Event")
}

// verifyShopify verifies a request from Shopify. The headers of its Events lack the prefix "X-".
func verifyShopify(_ *incomingWebhookSettings, keys [][]byte, sent http.Header, body []byte) (broker.Message, error) {
	header := sent.Clone()
	for name, values := range sent {
		header["X-"+name] = append(header["X-"+name], values...)
	}
	if err := checkHMAC("X-Shopify-Hmac-Sha256", header.Values("X-Shopify-Hmac-Sha256"), base64.StdEncoding.EncodeToString, keys, "", body); err != nil {
		return broker.Message{}, err
	}
	return newVendorMessage("shopify", copyHeaders(header, shopifyHeaders), body, "the headers X-Shopify-Webhook-Id and X-Shopify-Topic")
}

// checkHMAC returns nil if one of the signatures is the encoded HMAC-SHA256 of prefix and body under one of the keys. Its errors name
// the header that the signatures came from, and are shown to the sender.
func checkHMAC(headerName string, signatures []string, encode func([]byte) string, keys [][]byte, prefix string, body []byte) error {
	if len(signatures) == 0 {
		return fmt.Errorf("the request is not signed: it needs the header %s, so check that the sender has a secret for this webhook", headerName)
	}
	for _, key := range keys {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(prefix))
		mac.Write(body)
		expected := []byte(encode(mac.Sum(nil)))
		for _, signature := range signatures {
			if hmac.Equal(expected, []byte(signature)) {
				return nil
			}
		}
	}
	return fmt.Errorf("no signature in %s matches: check the secret, and that no proxy changes the body", headerName)
}

// copyHeaders returns an attribute for each of the named headers that the request has.
func copyHeaders(header http.Header, headerByAttribute map[string]string) map[string]string {
	attributes := map[string]string{}
	for attribute, name := range headerByAttribute {
		if value := header.Get(name); value != "" {
			attributes[attribute] = value
		}
	}
	return attributes
}

// newVendorMessage returns a message that is a CloudEvent in binary mode. So the whole body becomes the payload, even if the body has a
// member "specversion". whereIDAndType tells the sender where the attributes id and type come from.
func newVendorMessage(source string, attributes map[string]string, body []byte, whereIDAndType string) (broker.Message, error) {
	if attributes["id"] == "" || attributes["type"] == "" {
		return broker.Message{}, errors.New("the request lacks its id or its type: send " + whereIDAndType)
	}
	attributes["specversion"], attributes["source"] = "1.0", source
	return broker.Message{ID: attributes["id"], ContentType: "application/json", Attributes: attributes, Body: body}, nil
}
