package broker_test

import (
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"holon/modules/broker/kafka"
	"holon/transport/runtime/testkit/testenv"
)

func TestKafkaRefusesBadSettings(t *testing.T) {
	t.Parallel()
	const at = `brokers: ["localhost:9092"], `
	for fields, text := range map[string]string{
		"topic: t":                                        "must name at least one broker",
		"brokers: [localhost], topic: t":                  `such as kafka-1:9092, not "localhost"`,
		`brokers: [":9092"], topic: t`:                    `such as kafka-1:9092, not ":9092"`,
		at + "mode: binary":                               "topic must be set",
		at + `topic: "shop.{type}"`:                       "unknown placeholder {type}: use {topic}",
		at + "topic: t, mode: json":                       "binary, structured",
		at + "topic: t, compression: brotli":              "gzip, lz4, none, snappy, zstd",
		at + "topic: t, max_bytes: 1GiB":                  "max_bytes must be between",
		at + "topic: t, max_request_bytes: 1KiB":          "max_request_bytes must be between",
		at + "topic: t, replication_factor: -1":           "replication_factor must be between",
		at + "topic: t, sasl: {user: u}":                  "plain, scram-sha-256, scram-sha-512",
		at + "topic: t, sasl: {mechanism: scram-sha-256}": "sasl.user must be set",
	} {
		require.ErrorContains(t, kafkaLoadSettings(kafkaConfigFile(t, fields), kafka.Kind().Target()), text, fields)
	}
	for fields, text := range map[string]string{
		at + "topic: t":                       "group must be set",
		at + `topic: "{topic}", group: g`:     "an inlet takes no placeholders",
		at + "topic: a/b, group: g":           "topic must be at most 249 letters",
		at + "topic: t, group: g, start: now": "earliest, latest",
	} {
		require.ErrorContains(t, kafkaLoadSettings(kafkaConfigFile(t, fields), kafka.Kind().Source()), text, fields)
	}
	// Files and passwords are checked only by Open, because only the nodes that connect need them.
	for fields, text := range map[string]string{
		"sasl: {mechanism: plain, user: u}":                              `the user "u" has no password`,
		"sasl: {mechanism: plain, user: u, password_file: /nonexistent}": "sasl.password_file",
		"tls: {ca_file: /nonexistent}":                                   "tls.ca_file",
	} {
		settings := kafka.Kind().Target()
		require.NoError(t, kafkaLoadSettings(kafkaConfigFile(t, at+"topic: t, "+fields), settings))
		_, err := settings.Open(kafkaEnv)
		require.ErrorContains(t, err, text)
	}
}

// This test opens no connection. The description of the settings shows whether TLS would be used.
func TestKafkaUsesTLSWhereAPasswordWouldLeaveTheMachine(t *testing.T) {
	t.Parallel()
	const sasl = ", sasl: {mechanism: plain, user: u, password: hunter2}"
	for fields, want := range map[string]string{
		"brokers: ['k.invalid:1']":                        "k.invalid:1",
		"brokers: ['k.invalid:1'], use_tls: true":         "k.invalid:1 (TLS)",
		"brokers: ['k.invalid:1'], tls: {server_name: k}": "k.invalid:1 (TLS)",
		"brokers: ['localhost:1', 'k.invalid:1']" + sasl:  "localhost:1,k.invalid:1 (TLS)",
		"brokers: ['k.invalid:1'], insecure: true" + sasl: "k.invalid:1",
		`brokers: ["localhost:1", "[::1]:1"]` + sasl:      "localhost:1,[::1]:1",
		"brokers: ['k:1'], use_tls: true, insecure: true": "k:1 (TLS)",
		`brokers: ["127.0.0.1:1"], use_tls: true` + sasl:  "127.0.0.1:1 (TLS)",
	} {
		settings := kafka.Kind().Target()
		require.NoError(t, kafkaLoadSettings(kafkaConfigFile(t, "topic: t, "+fields), settings))
		require.Equal(t, "topic t at "+want, settings.String())
	}
}

func TestKafkaWithTLSAndSASL(t *testing.T) {
	t.Parallel()
	certs, strangers := newCertificates(t), newCertificates(t)
	mutual := certs.serverConfig(t)
	mutual.ClientAuth = tls.RequireAndVerifyClientCert
	allow := func(resource kmsg.ACLResourceType, name string, operation kmsg.ACLOperation) kfake.ACL {
		return kfake.ACL{Resource: resource, Name: name, Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: operation, Allow: true}
	}
	// These are all the ACLs that the manual names.
	acls := []kfake.ACL{
		allow(kmsg.ACLResourceTypeTopic, "t", kmsg.ACLOperationWrite), allow(kmsg.ACLResourceTypeTopic, "t", kmsg.ACLOperationRead),
		allow(kmsg.ACLResourceTypeGroup, "*", kmsg.ACLOperationRead),
	}
	topic := kfake.SeedTopics(1, "t")
	_, byCertificate := kafkaCluster(t, topic, kfake.TLS(mutual))
	_, byPassword := kafkaCluster(t, topic, kfake.TLS(certs.serverConfig(t)), kfake.EnableSASL(), kfake.EnableACLs(),
		kfake.User("PLAIN", "plain", "hunter2", acls...), kfake.User("SCRAM-SHA-256", "scram-sha-256", "hunter2", acls...),
		kfake.User("SCRAM-SHA-512", "scram-sha-512", "hunter2", acls...), kfake.User("PLAIN", "nobody", "hunter2"))
	trust := fmt.Sprintf("tls: {ca_file: %q}", certs.ca)
	present := func(c certificateFiles) string {
		return fmt.Sprintf("tls: {ca_file: %q, cert_file: %q, key_file: %q}", certs.ca, c.clientCert, c.clientKey)
	}
	login := func(mechanism, user, password string) string {
		return fmt.Sprintf("%s, sasl: {mechanism: %s, user: %s, password: %s}", trust, mechanism, user, password)
	}
	for _, c := range []struct{ name, addr, members, failure string }{
		{"client certificate", byCertificate, present(certs), ""},
		{"plain", byPassword, login("plain", "plain", "hunter2"), ""},
		{"scram-sha-256", byPassword, login("scram-sha-256", "scram-sha-256", "hunter2"), ""},
		{"scram-sha-512", byPassword, login("scram-sha-512", "scram-sha-512", "hunter2"), ""},
		{"wrong plain password", byPassword, login("plain", "plain", "hunter3"), "sasl.user and the password"},
		{"wrong scram password", byPassword, login("scram-sha-512", "scram-sha-512", "hunter3"), "sasl.user and the password"},
		{"no ACL", byPassword, login("plain", "nobody", "hunter2"), `not authorized for the topic "t"`},
		{"no SASL", byPassword, trust, "whether it needs sasl"},
		{"no TLS", byCertificate, "use_tls: false", "use_tls: true"},
		{"wrong authority", byCertificate, fmt.Sprintf("tls: {ca_file: %q}", strangers.ca), "certificate is not trusted: check tls.ca_file"},
		{"wrong name", byPassword, fmt.Sprintf("tls: {ca_file: %q, server_name: other}", certs.ca), "not other"},
		{"no client certificate", byCertificate, trust, "tls.cert_file"},
		{"wrong client certificate", byCertificate, present(strangers), "tls.cert_file"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			sent := kafkaSend(t, kafkaSender(t, c.addr, "topic: t, "+c.members), kafkaEvents("a"))[0]
			member := kafkaReceive(t, c.addr, fmt.Sprintf("topic: t, group: %s, %s", strings.ReplaceAll(c.name, " ", "-"), c.members), nil)
			if c.failure == "" {
				require.NoError(t, sent)
				member.awaitMessages(t, 1)
				return
			}
			t.Log(sent)
			for _, err := range []error{sent, member.awaitFailure(t)} {
				requireKafkaFault(t, err, c.failure)
				require.NotContains(t, err.Error(), "hunter")
			}
		})
	}
}

// This dial hangs, because kfake reads the start of the TLS handshake as the length of a request, and waits for the rest.
func TestKafkaWithTLSToAPortWithout(t *testing.T) {
	testenv.LongProof(t) // slow, because it waits for the dial timeout
	t.Parallel()
	_, addr := kafkaCluster(t)
	requireKafkaFault(t, kafkaSend(t, kafkaSender(t, addr, "topic: t, use_tls: true"), kafkaEvents("a"))[0], "check that the port has TLS")
}

func TestKafkaReadsThePasswordFileAgain(t *testing.T) {
	t.Parallel()
	cluster, addr := kafkaCluster(t, kfake.SeedTopics(1, "t"), kfake.EnableSASL(), kfake.Superuser("PLAIN", "holon", "new"))
	// kfake closes the connection after a wrong password. Kafka sends this response first.
	cluster.ControlKey(int16(kmsg.SASLAuthenticate), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		response := r.ResponseKind().(*kmsg.SASLAuthenticateResponse)
		response.ErrorCode = kerr.SaslAuthenticationFailed.Code
		return response, nil, strings.HasSuffix(string(r.(*kmsg.SASLAuthenticateRequest).SASLAuthBytes), "old")
	})
	file := filepath.Join(t.TempDir(), "password")
	require.NoError(t, os.WriteFile(file, []byte("old\n"), 0o600))
	sender := kafkaSender(t, addr, fmt.Sprintf("topic: t, sasl: {mechanism: plain, user: holon, password_file: %q}", file))
	requireKafkaFault(t, kafkaSend(t, sender, kafkaEvents("a"))[0], `the broker refused the user "holon"`)
	require.NoError(t, os.WriteFile(file, []byte("new\n"), 0o600))
	require.NoError(t, sender.Send(t.Context(), kafkaEvents("a")))
}
