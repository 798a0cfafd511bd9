package acme

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
)

const (
	// shortLifetime matters if the certificate authority recommends no renewal time. A certificate with a lifetime below shortLifetime
	// is then renewed halfway through. Other certificates are renewed after two thirds of their lifetime.
	shortLifetime = 10 * 24 * time.Hour
	// These intervals set how often the gateway polls the certificate authority for a certificate's recommended renewal time. The
	// authority's Retry-After header is clamped to the minimum and the maximum. Without that header, the default applies.
	minWindowPollInterval, defaultWindowPollInterval, maxWindowPollInterval = time.Minute, 6 * time.Hour, 12 * time.Hour
	// windowTimeout limits a request to the certificate authority for a certificate's recommended renewal time. maxResponseSize limits
	// the size of a response.
	windowTimeout   = 10 * time.Second
	maxResponseSize = 64 << 10
)

// RenewalWindow is the period in which the issuer recommends renewing a certificate (RFC 9773). It lies in the past for a revoked
// certificate, and is zero if the issuer provides none.
type RenewalWindow struct {
	Start, End time.Time
	// Explanation is the URL of a page on which the certificate authority explains its recommended renewal time. It may be empty.
	Explanation string
	// RetryAfter is how long to wait before requesting the recommended renewal time again. It is 0 if the certificate authority gives
	// no delay.
	RetryAfter time.Duration
}

// renewalPlan determines when one certificate is renewed.
type renewalPlan struct {
	// window is the renewal period that the certificate authority last recommended. nextPollAt is when to request it again.
	window     RenewalWindow
	nextPollAt time.Time
}

// renewAt returns when the next certificate should be ordered.
func (r renewalPlan) renewAt(leaf *x509.Certificate) time.Time {
	life := leaf.NotAfter.Sub(leaf.NotBefore)
	switch {
	case r.window.End.IsZero() && life < shortLifetime:
		return leaf.NotAfter.Add(-life / 2)
	case r.window.End.IsZero():
		return leaf.NotAfter.Add(-life / 3)
	}
	// Derive the renewal time within the window from a hash of the certificate. It is then the same for every gateway and after every
	// restart.
	at := r.window.Start.Add(r.window.End.Sub(r.window.Start) / 256 * time.Duration(sha256.Sum256(leaf.Raw)[0]))
	// Renew before the last tenth of the lifetime, even if the certificate authority recommends a later time.
	if last := leaf.NotAfter.Add(-life / 10); at.After(last) {
		return last
	}
	return at
}

// setRenewalWindow stores the renewal period that the certificate authority recommends, and schedules the next request for it. If w
// has no period, the previous period stays.
func (r *renewalPlan) setRenewalWindow(now time.Time, w RenewalWindow) {
	r.nextPollAt = now.Add(min(max(cmp.Or(w.RetryAfter, defaultWindowPollInterval), minWindowPollInterval), maxWindowPollInterval))
	if !w.End.IsZero() {
		r.window = w
	}
}

// RenewalWindow fetches the period in which the certificate authority recommends renewing a certificate (RFC 9773). It makes its own
// HTTP requests, because golang.org/x/crypto/acme neither supports that RFC nor exposes the directory's renewalInfo field.
func (d *Client) RenewalWindow(ctx context.Context, leaf *x509.Certificate) (w RenewalWindow, err error) {
	var endpoints struct {
		RenewalInfo string `json:"renewalInfo"`
	}
	if wait, err := getJSON(ctx, d.http, d.address, &endpoints); err != nil || endpoints.RenewalInfo == "" {
		return RenewalWindow{RetryAfter: wait}, err
	}
	id, err := certificateID(leaf)
	if err != nil {
		return w, err
	}
	var info struct {
		Window struct {
			Start time.Time `json:"start"`
			End   time.Time `json:"end"`
		} `json:"suggestedWindow"`
		Explanation string `json:"explanationURL"`
	}
	if w.RetryAfter, err = getJSON(ctx, d.http, strings.TrimSuffix(endpoints.RenewalInfo, "/")+"/"+id, &info); err != nil {
		return w, err
	}
	if info.Window.Start.IsZero() || !info.Window.End.After(info.Window.Start) {
		return w, errors.New("the issuer's renewal window is empty")
	}
	w.Start, w.End, w.Explanation = info.Window.Start, info.Window.End, info.Explanation
	return w, nil
}

// certificateID returns the identifier of a certificate at its issuer (RFC 9773, section 4.1).
func certificateID(leaf *x509.Certificate) (string, error) {
	var serial asn1.RawValue
	der, err := asn1.Marshal(leaf.SerialNumber)
	if err == nil {
		_, err = asn1.Unmarshal(der, &serial)
	}
	return base64.RawURLEncoding.EncodeToString(leaf.AuthorityKeyId) + "." + base64.RawURLEncoding.EncodeToString(serial.Bytes), err
}

// getJSON downloads and decodes a JSON document. It returns the response's Retry-After, even together with an error.
func getJSON(ctx context.Context, client *http.Client, address string, into any) (time.Duration, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return 0, err
	}
	r.Header.Set("User-Agent", userAgent)
	response, err := client.Do(r)
	if err != nil {
		return 0, err
	}
	defer func() { _ = response.Body.Close() }() // closing a response body cannot lose data
	if response.StatusCode != http.StatusOK {
		return retryAfter(response.Header), fmt.Errorf("the issuer responded with status %d", response.StatusCode)
	}
	return retryAfter(response.Header), json.NewDecoder(io.LimitReader(response.Body, maxResponseSize)).Decode(into)
}
