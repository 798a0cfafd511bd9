package broker_test

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"holon/transport/runtime/testkit/testenv"
)

const apachePassword = "hunter2"

// loginSettings returns the settings for the secure port.
func (k *apacheKafka) loginSettings(mechanism, user, password string) string {
	return fmt.Sprintf("tls: {ca_file: %q}, sasl: {mechanism: %s, user: %s, password: %s}", k.certificates.ca, mechanism, user, password)
}

// createUser creates a user without ACLs, and waits until all brokers know it.
func (k *apacheKafka) createUser(t *testing.T, user string, mechanism kadm.ScramMechanism) (settings string) {
	t.Helper()
	results, err := k.admin.AlterUserSCRAMs(t.Context(), nil,
		[]kadm.UpsertSCRAM{{User: user, Mechanism: mechanism, Iterations: 4096, Password: apachePassword}})
	require.NoError(t, err)
	require.NoError(t, results.Error())
	k.awaitEarlierChanges(t)
	return k.loginSettings(strings.ToLower(mechanism.String()), user, apachePassword)
}

// awaitEarlierChanges waits until all brokers know of a new topic. They apply the cluster's changes in order.
func (k *apacheKafka) awaitEarlierChanges(t *testing.T) {
	t.Helper()
	k.createTopic(t, fmt.Sprint("marker", k.topics.Add(1)), 1)
}

func topicACL(user, topic string, operation kadm.ACLOperation) *kadm.ACLBuilder {
	return kadm.NewACLs().Allow("User:" + user).AllowHosts("*").ResourcePatternType(kadm.ACLPatternLiteral).Topics(topic).Operations(operation)
}

func groupACL(user, group string) *kadm.ACLBuilder {
	return kadm.NewACLs().Allow("User:" + user).AllowHosts("*").ResourcePatternType(kadm.ACLPatternLiteral).Groups(group).Operations(kadm.OpRead)
}

// grant creates ACLs, and waits until all brokers have them.
func (k *apacheKafka) grant(t *testing.T, acls ...*kadm.ACLBuilder) {
	t.Helper()
	for _, acl := range acls {
		results, err := k.admin.CreateACLs(t.Context(), acl)
		require.NoError(t, err)
		require.NoError(t, results[0].Err)
	}
	k.awaitEarlierChanges(t)
}

func (k *apacheKafka) revoke(t *testing.T, acl *kadm.ACLBuilder) {
	t.Helper()
	results, err := k.admin.DeleteACLs(t.Context(), acl)
	require.NoError(t, err)
	require.Len(t, results[0].Deleted, 1)
}

func TestApacheKafkaLoginsAndPermissions(t *testing.T) {
	testenv.Deep(t)
	testenv.SkipIfRace(t)
	k := startApacheKafka(t, 3, nil)
	t.Run("logins", k.checkLogins)
	t.Run("missing ACLs", k.checkMissingACLs)
	t.Run("revoked ACLs", k.checkRevokedACLs)
}

func (k *apacheKafka) checkLogins(t *testing.T) {
	k.createTopic(t, "logins", 1)
	secure, open := k.brokers[0].secureAddr, k.brokers[0].addr
	for user, mechanism := range map[string]kadm.ScramMechanism{"u256": kadm.ScramSha256, "u512": kadm.ScramSha512} {
		login := k.createUser(t, user, mechanism)
		k.grant(t, topicACL(user, "logins", kadm.OpWrite), topicACL(user, "logins", kadm.OpRead), groupACL(user, user))
		require.NoError(t, kafkaSend(t, kafkaSender(t, secure, "topic: logins, "+login), kafkaEvents("a"))[0])
		kafkaReceive(t, secure, "topic: logins, group: "+user+", "+login, nil).awaitMessages(t, 1)
		awaitZero(t, "uncommitted records", func() int { return kafkaLag(t, k.client, "logins", user) })
	}

	const withoutTLS = "sasl: {mechanism: scram-sha-512, user: u512, password: hunter2}"
	for _, c := range []struct{ name, addr, settings, reason string }{
		{"wrong password", secure, k.loginSettings("scram-sha-512", "u512", "hunter3"), `refused the user "u512": check sasl.user`},
		{"unknown user", secure, k.loginSettings("scram-sha-512", "nobody", apachePassword), `refused the user "nobody": check sasl.user`},
		{"mechanism that the user lacks", secure, k.loginSettings("scram-sha-256", "u512", apachePassword), "sasl.mechanism"},
		{"mechanism that the broker lacks", secure, k.loginSettings("plain", "u512", apachePassword), "does not offer plain"},
		{"no SASL", secure, fmt.Sprintf("tls: {ca_file: %q}", k.certificates.ca), "whether it needs sasl"},
		{"no TLS", secure, withoutTLS, "use_tls: true"},
		{"untrusted authority", secure, fmt.Sprintf("tls: {ca_file: %q}, %s", newCertificates(t).ca, withoutTLS), "not trusted: check tls.ca_file"},
		{"TLS to the open port", open, k.loginSettings("scram-sha-512", "u512", apachePassword), "the port has TLS"},
		{"SASL to the open port", open, withoutTLS, "does not offer scram-sha-512 on this port"},
	} {
		t.Run(c.name, func(t *testing.T) {
			sendErr := kafkaSend(t, kafkaSender(t, c.addr, "topic: logins, "+c.settings), kafkaEvents("a"))[0]
			receiveErr := kafkaReceive(t, c.addr, "topic: logins, group: u512, "+c.settings, nil).awaitFailure(t)
			t.Log(sendErr)
			requireKafkaFault(t, sendErr, c.reason)
			requireKafkaFault(t, receiveErr, c.reason)
			require.NotContains(t, errors.Join(sendErr, receiveErr).Error(), "hunter")
		})
	}
}

// checkMissingACLs grants the ACLs of docs/reference/kafka.md one by one. Each error must name an ACL that is still missing.
func (k *apacheKafka) checkMissingACLs(t *testing.T) {
	addr := k.brokers[0].secureAddr
	t.Run("outlet", func(t *testing.T) {
		sender := kafkaSender(t, addr, "topic: written, create: true, "+k.createUser(t, "writer", kadm.ScramSha512))
		awaitSendFault(t, sender, "ACL Write")
		k.grant(t, topicACL("writer", "written", kadm.OpWrite))
		awaitSendFault(t, sender, "ACL Create")
		k.grant(t, topicACL("writer", "written", kadm.OpCreate))
		require.NoError(t, kafkaSend(t, sender, kafkaEvents("a"))[0])
	})
	t.Run("outlet that may only read", func(t *testing.T) {
		k.createTopic(t, "visible", 1)
		sender := kafkaSender(t, addr, "topic: visible, "+k.createUser(t, "viewer", kadm.ScramSha512))
		k.grant(t, topicACL("viewer", "visible", kadm.OpRead))
		awaitSendFault(t, sender, "ACL Write")
		k.grant(t, topicACL("viewer", "visible", kadm.OpWrite))
		require.NoError(t, kafkaSend(t, sender, kafkaEvents("a"))[0])
	})
	t.Run("inlet", func(t *testing.T) {
		settings := "topic: read, group: read, start: latest, create: true, " + k.createUser(t, "reader", kadm.ScramSha512)
		requireReason := func(reason string) {
			t.Helper()
			requireKafkaFault(t, kafkaReceive(t, addr, settings, nil).awaitFailure(t), reason)
		}
		requireReason(`not authorized for the topic "read"`)
		k.grant(t, topicACL("reader", "read", kadm.OpRead))
		requireReason("ACL Create")
		k.grant(t, topicACL("reader", "read", kadm.OpCreate))
		requireReason(`not authorized for the group "read": the user needs the ACL Read`)
		k.grant(t, groupACL("reader", "read"))
		kafkaReceive(t, addr, settings, nil).awaitConnected(t)
	})
}

// awaitInletState waits until `holon events ls` shows the inlet in a state, with a reason that has the text.
func (c *cluster) awaitInletState(t *testing.T, state, text string) {
	t.Helper()
	await(t, "an inlet that is "+state, func() error {
		var report struct {
			Inlets []struct{ State, Reason string }
		}
		require.NoError(t, c.get(t.Context(), c.nextNode().admin+"/events/backlog", &report))
		inlet := report.Inlets[0]
		return errorUnless(inlet.State == state && strings.Contains(fmt.Sprintf("%.200s", inlet.Reason), text), "the inlet is %v", inlet)
	})
}

// checkRevokedACLs takes each ACL from a running node, whose inlet reads the topic of its outlet.
func (k *apacheKafka) checkRevokedACLs(t *testing.T) {
	topic := k.createTopic(t, "revoked", 2)
	connection := fmt.Sprintf("brokers: [%q], topic: revoked, %s", k.brokers[0].secureAddr, k.createUser(t, "node", kadm.ScramSha256))
	write, read, group := topicACL("node", "revoked", kadm.OpWrite), topicACL("node", "revoked", kadm.OpRead), groupACL("node", "revoked")
	k.grant(t, write, read, group)
	l := &brokerLink{
		cluster: newCluster(t, "", 1), kind: "kafka", topic: publicTopic("kafka"), outlet: "outlet.kafka",
		target: outletTarget{settings: "kafka: {" + connection + "}"},
		source: &inletSource{settings: "kafka: {group: revoked, session_timeout: 6s, " + connection + "}", unacknowledged: topic.lag},
	}
	l.start(t, linkSettings(l))
	events := l.startOutletLoad(t)
	awaitFlow := func() {
		published := int(events.generated.Load())
		await(t, "new effects", func() error {
			n, err := l.countEffects(t.Context(), "till", events.prefix)
			return errorUnless(n > published, "%d of %d events have had an effect (%v)", n, published, err)
		})
		l.awaitInletState(t, "receiving", "")
	}
	awaitFlow()

	k.revoke(t, write)
	l.awaitOutletReason(t, "ACL Write")
	k.grant(t, write)
	awaitFlow()

	k.revoke(t, read)
	l.awaitInletState(t, "failing", `not authorized for the topic "revoked"`)
	k.grant(t, read)
	awaitFlow()

	k.revoke(t, group)
	l.awaitInletState(t, "failing", `not authorized for the group "revoked"`)
	k.grant(t, group)
	awaitFlow()

	events.stop()
	sent := events.awaitConfirmed(t)
	l.awaitNoOpenDeliveries(t)
	l.awaitEffects(t, events.prefix, sent)
	require.Empty(t, l.deliveries(t, url.Values{"state": {"parked"}}))
}
