package target_test

import (
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/backup/continuous/target"
	"holon/configs/runtime/loader"
)

// These tests call ServeInMemory before the first request, so they cannot reach a metadata service or STS. They do not run in parallel,
// because the S3 client reads the environment of the process.

// setAWSVariables replaces the AWS variables of the process with the given NAME=value entries.
func setAWSVariables(t *testing.T, env ...string) {
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	for _, entry := range env {
		name, value, _ := strings.Cut(entry, "=")
		t.Setenv(name, value)
	}
}

func openWithRole(t *testing.T, region string, handler http.HandlerFunc) *target.Target {
	to, err := target.Open("s3://bucket", loader.Backup{S3: loader.BackupS3{Region: region, UseRole: true}}, os.Environ(), nil)
	require.NoError(t, err)
	t.Cleanup(to.Close)
	to.ServeInMemory(handler)
	return to
}

func roleKey(n int) aws.Credentials {
	return aws.Credentials{AccessKeyID: fmt.Sprint("id", n), SecretAccessKey: fmt.Sprint("secret", n), SessionToken: fmt.Sprint("session", n)}
}

// writeRoleKey responds with credentials that last an hour, in the format of STS or of the other sources.
func writeRoleKey(w http.ResponseWriter, r *http.Request, key aws.Credentials) {
	format := `{"Code": "Success", "AccessKeyId": %q, "SecretAccessKey": %q, "Token": %q, "Expiration": %q}`
	if r.Method == http.MethodPost {
		format = `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><AssumeRoleWithWebIdentityResult><Credentials>
			<AccessKeyId>%s</AccessKeyId><SecretAccessKey>%s</SecretAccessKey><SessionToken>%s</SessionToken><Expiration>%s</Expiration>
			</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`
	}
	fmt.Fprintf(w, format, key.AccessKeyID, key.SecretAccessKey, key.SessionToken, time.Now().Add(time.Hour).Format(time.RFC3339))
}

func TestRoleCredentialsAreUsedAndRenewed(t *testing.T) {
	tokenFile := filepath.Join(t.TempDir(), "token")
	webIdentity := []string{"AWS_WEB_IDENTITY_TOKEN_FILE=" + tokenFile, "AWS_ROLE_ARN=arn:aws:iam::1:role/backup"}
	const rolePath = "/latest/meta-data/iam/security-credentials/"
	for name, c := range map[string]struct {
		region  string
		env     []string
		wantURL string
		// sendsToken is true if the request must carry the current token.
		sendsToken bool
	}{
		"EC2": {"eu-west-1", []string{"AWS_ACCESS_KEY_ID=ignored", "AWS_SECRET_ACCESS_KEY=ignored"}, "http://169.254.169.254" + rolePath + "backup", true},
		"EC2 with IPv6": {"ap-southeast-6", []string{"AWS_EC2_METADATA_SERVICE_ENDPOINT=http://[fd00:ec2::254]/"},
			"http://[fd00:ec2::254]" + rolePath + "backup", true},
		"ECS": {"me-west-1", []string{"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI=/v2/credentials/1", "AWS_EC2_METADATA_DISABLED=true"},
			"http://169.254.170.2/v2/credentials/1", false},
		"Pod Identity": {"eu-west-1", []string{"AWS_CONTAINER_CREDENTIALS_FULL_URI=http://169.254.170.23/v1/credentials",
			"AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=" + tokenFile}, "http://169.254.170.23/v1/credentials", true},
		"IRSA":                   {"eusc-de-east-1", webIdentity, "https://sts.eusc-de-east-1.amazonaws.eu", true},
		"IRSA in another region": {"eu-west-1", append([]string{"AWS_REGION=sa-west-1"}, webIdentity...), "https://sts.sa-west-1.amazonaws.com", true},
		"IRSA, one endpoint":     {"eu-west-1", append([]string{"AWS_ENDPOINT_URL=https://aws.invalid", "AWS_ENDPOINT_URL_S3=https://s3.eu-west-1.amazonaws.com"}, webIdentity...), "https://aws.invalid", true},
		"IRSA with an endpoint":  {"eu-west-1", append([]string{"AWS_ENDPOINT_URL_STS=https://sts.invalid"}, webIdentity...), "https://sts.invalid", true},
	} {
		t.Run(name, func(t *testing.T) {
			setAWSVariables(t, c.env...)
			synctest.Test(t, func(t *testing.T) {
				var issued, refused int
				var token string
				var sourceIsDown bool
				to := openWithRole(t, c.region, func(w http.ResponseWriter, r *http.Request) {
					switch {
					case strings.HasPrefix(r.URL.Host, "bucket.s3."):
						requireSignature(t, r, roleKey(issued), c.region)
						serveEmptyBucket(w, r)
					case sourceIsDown:
						refused++
						w.WriteHeader(http.StatusServiceUnavailable)
					case r.Method == http.MethodPut && r.URL.Path == "/latest/api/token":
						_, _ = io.WriteString(w, token)
					case r.URL.Path == rolePath:
						_, _ = io.WriteString(w, "backup")
					default:
						require.Equal(t, c.wantURL, r.URL.String()) //nolint:testifylint // ServeInMemory calls the handler on the test's goroutine
						sent := r.Header.Get("X-Aws-Ec2-Metadata-Token") + r.Header.Get("Authorization") + r.PostFormValue("WebIdentityToken")
						require.Equal(t, c.sendsToken, sent == token) //nolint:testifylint // as above
						issued++
						writeRoleKey(w, r, roleKey(issued))
					}
				})
				require.Equal(t, strings.HasPrefix(name, "IRSA"), to.RoleUsesProxy())
				createAfter := func(d time.Duration) error {
					<-time.After(d)
					token = fmt.Sprint("token", time.Now().Unix())
					require.NoError(t, os.WriteFile(tokenFile, []byte(token), 0o600))
					return create(t, to, "a", "x")
				}
				require.NoError(t, createAfter(0))
				require.NoError(t, createAfter(30*time.Minute))
				require.Equal(t, 1, issued)
				require.NoError(t, createAfter(19*time.Minute))
				require.Equal(t, 2, issued, "renewed before the end")

				sourceIsDown = true
				require.NoError(t, createAfter(50*time.Minute), "the previous credentials are still valid")
				require.NoError(t, createAfter(time.Second))
				require.Equal(t, 1, refused)
				require.ErrorContains(t, createAfter(10*time.Minute), "there are no credentials from")
				sourceIsDown = false
				require.NoError(t, createAfter(0))
				require.Equal(t, 3, issued)
			})
		})
	}
}

func TestRoleErrors(t *testing.T) {
	const ecs = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI=/hunter2"
	refuseAtS3 := func(code, message string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/hunter2" {
				writeRoleKey(w, r, roleKey(1))
				return
			}
			writeS3Error(w, http.StatusBadRequest, code, "<Message>"+message+"</Message>")
		}
	}
	for want, c := range map[string]struct {
		variable string
		handler  http.HandlerFunc
	}{
		`EC2 metadata service \(404 Not Found\): attach a role`:   {"AWS_REGION=", http.NotFound},
		`no such file or directory\): check AWS_WEB_IDENTITY`:     {"AWS_WEB_IDENTITY_TOKEN_FILE=" + filepath.Join(t.TempDir(), "missing"), http.NotFound},
		`container's agent \(the response has no keys\)`:          {ecs, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "{}") }},
		`container's agent \(.*(deadline exceeded|canceled)`:      {ecs, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }},
		`refuses the role's credentials from the container's`:     {ecs, refuseAtS3("ExpiredToken", "")},
		`has refused with "bad \*\*\* \*\*\*": check the address`: {ecs, refuseAtS3("Odd", "bad secret1 session1")},
	} {
		setAWSVariables(t, c.variable)
		synctest.Test(t, func(t *testing.T) {
			to := openWithRole(t, "ap-southeast-6", c.handler)
			_, listing := to.List(t.Context(), "")
			_, reading := to.ReadAll(t.Context(), "a")
			for _, err := range []error{listing, reading, create(t, to, "a", "x"), to.Delete(t.Context(), "a")} {
				require.Error(t, err)
				require.Regexp(t, want, err.Error())
				require.NotRegexp(t, "hunter2|no S3 response", err.Error())
				require.NotErrorIs(t, err, fs.ErrNotExist)
			}
		})
	}
}

func TestRoleIsUsedOnlyWhenAskedFor(t *testing.T) {
	setAWSVariables(t, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI=/v2/credentials/1", "AWS_REGION=eu-west-1")
	_, err := target.Open("s3://bucket", loader.Backup{}, os.Environ(), nil)
	require.ErrorContains(t, err, "set backup.s3.use_role")

	setAWSVariables(t, "AWS_EC2_METADATA_DISABLED=true", "AWS_REGION=eu-west-1")
	_, err = target.Open("s3://bucket", loader.Backup{S3: loader.BackupS3{UseRole: true}}, os.Environ(), nil)
	require.ErrorContains(t, err, "AWS_EC2_METADATA_DISABLED forbids")
}
