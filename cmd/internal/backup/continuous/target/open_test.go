package target_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/backup/continuous/target"
	"holon/configs/runtime/loader"
)

// These tests only call Open, which sends no request. So the hosts in them are never contacted.

func s3(endpoint string) loader.BackupS3 {
	return loader.BackupS3{Endpoint: endpoint, AccessKey: "access", SecretKey: "hunter2"}
}

func TestAddresses(t *testing.T) {
	t.Parallel()
	here, err := filepath.Abs(".")
	require.NoError(t, err)
	for address, want := range map[string][2]string{
		"/mnt/backup/":        {"/mnt/backup/a/b", "file:///mnt/backup/a/b"},
		"file:///mnt/backup":  {"/mnt/backup/a/b", "file:///mnt/backup/a/b"},
		"backup":              {here + "/backup/a/b", "file://" + here + "/backup/a/b"},
		"s3://bucket":         {"s3://bucket/a/b", "s3://bucket/a/b?endpoint=https://s3.invalid&region=us-east-1"},
		"S3://bucket/x/my y/": {"s3://bucket/x/my y/a/b", "s3://bucket/x/my%20y/a/b?endpoint=https://s3.invalid&region=us-east-1"},
	} {
		opened, err := target.Open(address, loader.Backup{S3: s3("s3.invalid")}, nil, nil)
		require.NoError(t, err, address)
		require.Equal(t, want, [2]string{opened.Sub("a", "b").String(), opened.Sub("a", "b").LitestreamURL()})
	}
}

func TestBadAddressesAndSettings(t *testing.T) {
	t.Parallel()
	good := s3("https://s3.invalid")
	for _, c := range []struct {
		address  string
		settings loader.BackupS3
		want     string
	}{
		{"", good, "the address is empty"},
		{"/mnt/backup\n", good, "control character"},
		{"~/backup", good, "does not expand"},
		{"s3:/bucket", good, "two slashes"},
		{"gs://bucket", good, "kind of address is not supported"},
		{"file://backup", good, "kind of address is not supported"},
		{"https://s3.invalid/bucket", good, "put that in backup.s3.endpoint"},
		{"s3://", good, "the name of a bucket"},
		{"s3://access:hunter2@bucket", good, "must not have keys"},
		{"s3://bucket?region=x", good, "must not have options"},
		{"s3://localhost:9000/bucket", good, "not with a server"},
		{"s3://bucket/a/../b", good, "the prefix"},
		{"s3://bucket", s3(""), "set backup.s3.region for AWS"},
		{"s3://bucket", s3("https://s3.invalid/bucket"), "without keys, bucket or path"},
		{"s3://bucket", s3("https://access:hunter2@s3.invalid"), "without keys, bucket or path"},
		{"s3://bucket", s3("ftp://s3.invalid"), "must be a URL"},
		{"s3://bucket", s3("http://s3.invalid"), "to s3.invalid without TLS"},
		{"s3://bucket", loader.BackupS3{Region: "a.invalid/"}, "such as eu-central-1"},
		{"s3://bucket", loader.BackupS3{Endpoint: good.Endpoint}, "there are no keys"},
		{"s3://bucket", loader.BackupS3{Endpoint: good.Endpoint, SecretKey: "hunter2", UseRole: true}, "remove the keys, or use_role"},
		{"s3://bucket", loader.BackupS3{Endpoint: good.Endpoint, SecretKey: "hunter2"}, "only one of"},
		{"s3://bucket", loader.BackupS3{Endpoint: good.Endpoint, AccessKey: "access", SecretKey: "hunter2\n"}, "a line end"},
	} {
		_, err := target.Open(c.address, loader.Backup{S3: c.settings}, nil, nil)
		require.ErrorContains(t, err, c.want, "%+v", c)
		require.NotContains(t, err.Error(), "hunter2")
	}
}

func TestSettingsWinOverVariables(t *testing.T) {
	t.Parallel()
	env := []string{"AWS_ACCESS_KEY_ID=id", "AWS_SECRET_ACCESS_KEY=key", "AWS_SESSION_TOKEN=token", "AWS_DEFAULT_REGION=eu-west-1"}
	endpoint := func(settings loader.BackupS3, more ...string) string {
		opened, err := target.Open("s3://bucket", loader.Backup{S3: settings}, append(more, env...), nil)
		require.NoError(t, err)
		return strings.Join(opened.Endpoint(), " ")
	}
	require.Equal(t, "https://s3.eu-west-1.amazonaws.com eu-west-1 id key token", endpoint(loader.BackupS3{}))
	require.Equal(t, "http://localhost:9 auto id key token",
		endpoint(loader.BackupS3{}, "AWS_REGION=auto", "AWS_ENDPOINT_URL=https://all.invalid", "AWS_ENDPOINT_URL_S3=http://localhost:9/"))
	own := s3("http://own.invalid")
	own.Region, own.Insecure = "home", true
	require.Equal(t, "http://own.invalid home access hunter2 ", endpoint(own, "AWS_ENDPOINT_URL=https://all.invalid"))
}

// FuzzOpen checks that the printed address of a target opens the same target.
func FuzzOpen(f *testing.F) {
	for _, address := range []string{"/a", "a/b", "file:///a", "s3://bucket", "s3://bucket/a b/", "s3://a:b@c?d"} {
		f.Add(address, "https://s3.invalid:9000")
	}
	f.Fuzz(func(t *testing.T, address, endpoint string) {
		settings := loader.Backup{S3: s3(endpoint)}
		opened, err := target.Open(address, settings, nil, nil)
		if err != nil {
			return
		}
		printed := opened.Sub("node").String()
		again, err := target.Open(printed, settings, nil, nil)
		require.NoError(t, err)
		require.Equal(t, printed, again.String())
	})
}
