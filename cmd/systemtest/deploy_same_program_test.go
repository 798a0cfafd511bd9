//go:build linux

package systemtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"
)

// deployedProgramVariable passes the program's folder to the process that has its own network.
const deployedProgramVariable = "HOLON_TEST_DEPLOYED_PROGRAM"

const laptopSettings = `# the token is open-sesame
x-token: &token open-sesame
name: laptop
data: {dir: ./holon-data-2}
user: {sign_up_closed: true}
site: {greeting: hello, token: *token, terms_file: terms.txt}
`

// TestDeployedProgramIsTheSame makes a program from a local git URL. It compares the program's responses in its own folder with those of
// pods, which have only the files, mounts and variables that the generated files give them.
func TestDeployedProgramIsTheSame(t *testing.T) {
	testenv.Deep(t)
	requireTools(t, "git", "curl", "socat", "busybox", "nsenter")
	if os.Getenv(deployedProgramVariable) == "" {
		t.Setenv(deployedProgramVariable, buildDeployedProgram(t))
	}
	shop := os.Getenv(deployedProgramVariable)
	for _, file := range []string{"compose.yaml", "kubernetes/split"} {
		t.Run(filepath.Base(file), func(t *testing.T) {
			inOwnNetwork(t, func() {
				pl := deploy(t, filepath.Join(shop, "image", "shop"), filepath.Join(shop, "deploy", file))
				pl.imageEtc = filepath.Join(shop, "image", "etc")
				for _, name := range []string{"site-token", "site-terms-file"} {
					pl.secrets[name] = readTree(t, filepath.Join(shop, "deploy", "secrets"))[name]
				}
				pl.scale(1)
				stop := startInShell(t, shop, "exec bin/shop run --http-addr 127.0.0.1:9000")
				want := deployedResponses(t, shop, "http://127.0.0.1:9000")
				stop()
				require.Equal(t, "edited open-sesame be-nice [keys/.env.example keys/other keys/partner.pem] Asia/Tokyo font/woff2\n2097152 bytes\n403", want)
				require.Equal(t, want, deployedResponses(t, shop, platformURL))
				if pl.hasHAProxy {
					requireConsoleRecipeWorks(t, pl.pods[0])
				}
			})
		})
	}
}

// buildDeployedProgram returns the folder of a program, with its binary in bin and the files of its image in image.
func buildDeployedProgram(t *testing.T) string {
	t.Helper()
	home := t.TempDir()
	shop := filepath.Join(home, "shop")
	repository, err := filepath.Abs("../..")
	require.NoError(t, err)
	shell := func(dir, script string) string {
		t.Helper()
		out, code := execInDir(t, dir, []string{"repository=" + repository, "holon=" + binary}, "sh", "-ec", script)
		require.Zero(t, code, out)
		return out
	}
	shell(home, `git init -q --bare holon.git
		git --git-dir=holon.git --work-tree="$repository" add -A
		git --git-dir=holon.git --work-tree="$repository" -c user.name=t -c user.email=t@example.com commit -qm holon
		"$holon" new program shop --from "file://$PWD/holon.git"
		cd shop; cp "$repository/cmd/systemtest/testdata/deployed/main.go" .
		mkdir keys holon-data-3; touch root.pem keys/partner.pem keys/other keys/.env.example .env.production holon-data-3/user.db private.key
		printf be-nice > terms.txt; head -c 2097152 /dev/zero > upload
		go build -ldflags '-s -w' -o bin/shop .`)
	writeConfig(t, shop, laptopSettings)
	readme := shell(shop, "bin/shop new deploy")
	require.Contains(t, readme, "main.go uses http.Dir: the image has only embedded files")
	shell(shop, strings.NewReplacer("go run .", "bin/shop", "cat >", "echo open-sesame >").Replace(regexp.MustCompile(`(?s)    mkdir .*?\n\n`).FindString(readme)))
	shell(copyBuildContext(t, shop), "for name in .env.production holon-data-3 private.key deploy/secrets; do test ! -e $name; done")

	writeConfig(t, shop, strings.Replace(laptopSettings, "hello", "edited", 1))
	image, out, code := buildImage(t, shop)
	require.Zero(t, code, out)
	require.Regexp(t, `^shop \d{8}-\d{6} `, shell(image, "./shop version; ! grep -r open-sesame ."))
	require.NoError(t, os.Symlink(image, filepath.Join(shop, "image")))
	return shop
}

// startInShell runs a script until stop is called, or the test ends.
func startInShell(t *testing.T, dir, script string) (stop func()) {
	t.Helper()
	c := exec.Command("sh", "-ec", script)
	c.Dir, c.Env, c.Stderr, c.SysProcAttr = dir, []string{"PATH=" + os.Getenv("PATH")}, t.Output(), &syscall.SysProcAttr{Setpgid: true}
	require.NoError(t, c.Start())
	stop = sync.OnceFunc(func() {
		_ = syscall.Kill(-c.Process.Pid, syscall.SIGTERM) // it may have ended already
		_ = c.Wait()
	})
	t.Cleanup(stop)
	return stop
}

// awaitCurl repeats a request until it succeeds, and returns the response's body.
func awaitCurl(t *testing.T, url string) (body string) {
	t.Helper()
	require.Eventually(t, func() bool {
		out, err := exec.CommandContext(t.Context(), "curl", "-sf", "--noproxy", "*", url).Output()
		body = string(out)
		return err == nil
	}, time.Minute, 100*time.Millisecond, url)
	return body
}

func deployedResponses(t *testing.T, shop, url string) string {
	t.Helper()
	awaitCurl(t, url+"/health?ready=true")
	facts := awaitCurl(t, url+"/site/facts")
	out, _ := execInDir(t, shop, []string{"url=" + url, "no_proxy=*"}, "sh", "-ec", `curl -s -F file=@upload $url/site/upload
		curl -s -o /dev/null -w '%{http_code}' -H 'Content-Type: application/json' -d '{"email":"a@example.com","name":"A","password":"correct horse"}' $url/users`)
	return facts + out
}

// requireConsoleRecipeWorks runs the recipe of docs/deploy.md. Its stand-in for docker enters the pod's namespaces.
func requireConsoleRecipeWorks(t *testing.T, p *pod) {
	t.Helper()
	page, err := os.ReadFile("../../docs/deploy.md")
	require.NoError(t, err)
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "docker"), fmt.Appendf(nil, `#!/bin/sh
		case $1 in
		compose) echo %d ;;
		exec) pid=$2; shift 2; %s nsenter -t $pid -n -m -r "$@" > address ;;
		run) pid=${5#container:}; shift 6; exec nsenter -t $pid -n busybox "$@" ;;
		esac`, p.cmd.Process.Pid, strings.Join(p.env, " ")), 0o700))
	startInShell(t, dir, "PATH=$PWD:$PATH\n"+regexp.MustCompile("replica=[^`]*").FindString(string(page)))
	require.Contains(t, awaitCurl(t, "http://127.0.0.1:7948/livez"), p.host)
	require.Contains(t, awaitCurl(t, strings.Fields(readTree(t, dir)["address"])[0]), "<html")
	_, code := execInDir(t, dir, nil, "curl", "-s", "--noproxy", "*", p.ip+":7948")
	require.Equal(t, 7, code, "other machines must be unable to connect")
}
