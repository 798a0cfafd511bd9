package broker_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"holon/modules/broker/kafka"
)

// kafkaWithLogin starts kfake with the topic "t", and a stand-in for a SASL mechanism that kfake lacks. accept gets the client's first
// message, and the response is sent if accept returns true.
func kafkaWithLogin(t *testing.T, mechanism, response string, accept func(message string) bool) (addr string) {
	t.Helper()
	cluster, addr := kafkaCluster(t, kfake.SeedTopics(1, "t"))
	cluster.ControlKey(int16(kmsg.SASLHandshake), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		return r.ResponseKind(), nil, r.(*kmsg.SASLHandshakeRequest).Mechanism == mechanism
	})
	cluster.ControlKey(int16(kmsg.SASLAuthenticate), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		result := r.ResponseKind().(*kmsg.SASLAuthenticateResponse)
		result.SASLAuthBytes = []byte(response)
		if !accept(string(r.(*kmsg.SASLAuthenticateRequest).SASLAuthBytes)) {
			result.ErrorCode = kerr.SaslAuthenticationFailed.Code
		}
		return result, nil, true
	})
	return addr
}

// kafkaWithOAuth starts a broker that accepts the token "hunter-token", in the message that RFC 7628 defines.
func kafkaWithOAuth(t *testing.T) (addr string) {
	t.Helper()
	return kafkaWithLogin(t, "OAUTHBEARER", "", func(message string) bool { return message == "n,,\x01auth=Bearer hunter-token\x01\x01" })
}

// requireKafkaLoginFails requires that an outlet and an inlet both fail for the reason, and quote no secret.
func requireKafkaLoginFails(t *testing.T, addr, sasl, reason string) {
	t.Helper()
	sent := kafkaSend(t, kafkaSender(t, addr, "topic: t, "+sasl), kafkaEvents("a"))[0]
	for _, err := range []error{sent, kafkaReceive(t, addr, "topic: t, group: g, "+sasl, nil).awaitFailure(t)} {
		requireKafkaFault(t, err, reason)
		require.NotContains(t, err.Error(), "hunter")
	}
}

func TestKafkaReadsTheTokenFileAgain(t *testing.T) {
	t.Parallel()
	addr, file := kafkaWithOAuth(t), writeTempFile(t, "hunter-expired\n")
	sasl := fmt.Sprintf("sasl: {mechanism: oauthbearer, token_file: %q}", file)
	sender := kafkaSender(t, addr, "topic: t, "+sasl)
	requireKafkaLoginFails(t, addr, sasl, "the broker refused the OAuth token: check the token's expiry")
	require.NoError(t, os.WriteFile(file, []byte("hunter-token\n"), 0o600))
	require.NoError(t, sender.Send(t.Context(), kafkaEvents("a")))
	kafkaReceive(t, addr, "topic: t, group: g, "+sasl, nil).awaitMessages(t, 1)
}

func TestKafkaFetchesTokensWithClientCredentials(t *testing.T) {
	t.Parallel()
	var issued atomic.Int64
	issuer := startRestartableHTTP(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id, secret, _ := r.BasicAuth()
		switch {
		case r.URL.Path == "/moved":
			http.Redirect(w, r, "/3600", http.StatusTemporaryRedirect)
		case id != "shop" || secret != "hunter2" || r.FormValue("grant_type") != "client_credentials" || r.FormValue("scope") != "read write":
			http.Error(w, "wrong secret "+secret+r.FormValue("client_secret"), http.StatusUnauthorized)
		default:
			issued.Add(1)
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprintf(w, `{"access_token": "hunter-token", "token_type": "Bearer", "expires_in": %s}`, r.URL.Path[1:])
		}
	}))
	addr, file := kafkaWithOAuth(t), writeTempFile(t, "hunter3")
	sasl := func(path string) string {
		return fmt.Sprintf(`sasl: {mechanism: oauthbearer, token_url: "http://%s/%s", scope: read write, user: shop, password_file: %q}`, issuer.addr, path, file)
	}
	sender := kafkaSender(t, addr, "topic: t, "+sasl("3600"))
	requireKafkaLoginFails(t, addr, sasl("3600"), "401 Unauthorized")

	require.NoError(t, os.WriteFile(file, []byte("hunter2"), 0o600))
	require.NoError(t, sender.Send(t.Context(), kafkaEvents("a")))
	require.EqualValues(t, 1, issued.Swap(0), "all connections use one token")
	require.NoError(t, kafkaSender(t, addr, "topic: t, "+sasl("30")).Send(t.Context(), kafkaEvents("a")))
	require.Greater(t, issued.Load(), int64(1), "a token that expires soon is not used again")

	requireKafkaLoginFails(t, addr, sasl("moved"), "307")
	issuer.kill(t)
	requireKafkaLoginFails(t, addr, sasl("3600"), "no OAuth token (check sasl.token_url")
}

// TestKafkaLogsInWithAnAWSRole points each of the SDK's endpoints at a local stand-in. It also turns DNS off, so that no request can
// go to AWS even if the SDK ignores a variable.
func TestKafkaLogsInWithAnAWSRole(t *testing.T) {
	resolver := net.DefaultResolver
	t.Cleanup(func() { net.DefaultResolver = resolver })
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("the test allows no DNS")
	}}
	var requests atomic.Int64
	expiry := time.Now().Add(time.Hour).UTC().Format(time.RFC3339)
	standIn := "http://" + startRestartableHTTP(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		switch path := strings.TrimPrefix(r.URL.Path, "/latest/meta-data/iam/security-credentials"); {
		case path == "/latest/api/token":
			w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "300")
			fmt.Fprint(w, "metadata-token")
		case r.FormValue("WebIdentityToken") == "pod-token" && r.FormValue("RoleSessionName") == "holon":
			fmt.Fprintf(w, `<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>pod</AccessKeyId>
				<SecretAccessKey>hunter2</SecretAccessKey><SessionToken>hunter-pod</SessionToken><Expiration>%s</Expiration>
				</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`, expiry)
		case path == "/":
			fmt.Fprint(w, "instance")
		default:
			fmt.Fprintf(w, `{"Code": "Success", "AccessKeyId": %q, "SecretAccessKey": "hunter2", "Token": "hunter-%[1]s", "Expiration": %q}`, path[1:], expiry)
		}
	})).addr
	t.Setenv("AWS_ENDPOINT_URL_STS", standIn) // the SDK's credential providers ignore AWS_ENDPOINT_URL
	t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", standIn)
	t.Setenv("AWS_REGION", "eu-central-1")
	brokerFor := func(t *testing.T, role string) (addr string) {
		return kafkaWithLogin(t, "AWS_MSK_IAM", `{"version": "2020_10_22"}`, func(message string) bool {
			var login map[string]string
			return json.Unmarshal([]byte(message), &login) == nil && login["x-amz-security-token"] == "hunter-"+role &&
				strings.HasPrefix(login["x-amz-credential"], role+"/") && strings.HasSuffix(login["x-amz-credential"], "/eu-central-1/kafka-cluster/aws4_request")
		})
	}
	const sasl = "sasl: {mechanism: aws-msk-iam}"
	for role, variables := range map[string]map[string]string{
		"instance":  {"AWS_EC2_METADATA_DISABLED": "false"},
		"container": {"AWS_CONTAINER_CREDENTIALS_FULL_URI": standIn + "/container"},
		"pod":       {"AWS_WEB_IDENTITY_TOKEN_FILE": writeTempFile(t, "pod-token"), "AWS_ROLE_ARN": "arn:aws:iam::123456789012:role/shop"},
	} {
		t.Run(role, func(t *testing.T) {
			for name, value := range variables {
				t.Setenv(name, value)
			}
			requests.Store(0)
			addr := brokerFor(t, role)
			sender := kafkaSender(t, addr, "topic: t, "+sasl)
			require.NoError(t, kafkaSender(t, addr, "topic: t").Send(t.Context(), kafkaEvents("a")))
			require.Zero(t, requests.Load(), "neither Open nor an outlet without the mechanism asks for credentials")
			require.NoError(t, sender.Send(t.Context(), kafkaEvents("a")))
			kafkaReceive(t, addr, "topic: t, group: g, "+sasl, nil).awaitMessages(t, 2)
		})
	}

	addr := brokerFor(t, "instance")
	requireKafkaLoginFails(t, addr, sasl, "no AWS credentials (give the instance or the pod a role)")
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", standIn+"/stranger")
	requireKafkaLoginFails(t, addr, sasl, "the broker refused the AWS credentials: check the role's permission kafka-cluster:Connect")
	t.Setenv("AWS_REGION", "")
	requireKafkaLoginFails(t, addr, sasl, "set AWS_REGION")
	t.Setenv("AWS_CONFIG_FILE", writeTempFile(t, "[default]\ncredential_process = echo hunter2\n"))
	requireKafkaLoginFails(t, addr, sasl, "credential_process has failed")
}

// This test opens no connection.
func TestKafkaChecksTheSettingsForTokens(t *testing.T) {
	t.Parallel()
	const client = "mechanism: oauthbearer, user: u, password: p, "
	for sasl, want := range map[string]string{
		"mechanism: oauthbearer":                                 "set either sasl.token_file or sasl.token_url",
		client + `token_file: f, token_url: "https://a.invalid"`: "set either sasl.token_file or sasl.token_url",
		"mechanism: plain, user: u, token_file: f":               "must be oauthbearer",
		"mechanism: oauthbearer, token_file: f, scope: s":        "no effect without sasl.token_url",
		client + "token_file: f":                                 "have no effect",
		"mechanism: aws-msk-iam, user: u":                        "have no effect",
		`mechanism: oauthbearer, token_url: "https://a.invalid"`: "sasl.user must be set",
		client + `token_url: "http://a.invalid"`:                 "without TLS",
		"mechanism: oauthbearer, token_file: /nonexistent":       "sasl.token_file: there is no such file",
	} {
		settings := kafka.Kind().Target()
		err := kafkaLoadSettings(kafkaConfigFile(t, "brokers: ['k.invalid:1'], topic: t, sasl: {"+sasl+"}"), settings)
		if err == nil {
			_, err = settings.Open(kafkaEnv)
		}
		require.ErrorContains(t, err, want, sasl)
	}
	for _, sasl := range []string{"mechanism: aws-msk-iam", "mechanism: oauthbearer, token_file: f", client + `token_url: "https://a.invalid"`} {
		settings := kafka.Kind().Target()
		require.NoError(t, kafkaLoadSettings(kafkaConfigFile(t, "brokers: ['k.invalid:1'], topic: t, sasl: {"+sasl+"}"), settings))
		require.Equal(t, "topic t at k.invalid:1 (TLS)", settings.String())
	}
}
