// Command conformance runs Kubernetes' own end-to-end tests under the control of tools/conformance.
//
// The tests themselves are unchanged. This program only lets the runner choose the tests, limit
// their time and label their namespaces. It sends JSON requests to the runner on file descriptor 3,
// and waits for the reply to each. tools/conformance/workers.py describes the requests.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"maps"
	"os"
	"regexp"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/onsi/ginkgo/v2"
	"github.com/onsi/gomega"

	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	_ "k8s.io/component-base/logs/testinit"
	commontest "k8s.io/kubernetes/test/e2e/common"
	"k8s.io/kubernetes/test/e2e/framework"
	"k8s.io/kubernetes/test/e2e/framework/config"
	"k8s.io/kubernetes/test/e2e/framework/testfiles"
	"k8s.io/kubernetes/test/e2e/storage/testsuites"
	manifests "k8s.io/kubernetes/test/e2e/testing-manifests"
	fixtures "k8s.io/kubernetes/test/fixtures"
	_ "k8s.io/kubernetes/test/utils/format"

	_ "k8s.io/kubernetes/test/e2e/apimachinery"
	_ "k8s.io/kubernetes/test/e2e/apps"
	_ "k8s.io/kubernetes/test/e2e/auth"
	_ "k8s.io/kubernetes/test/e2e/kubectl"
	_ "k8s.io/kubernetes/test/e2e/network"
	_ "k8s.io/kubernetes/test/e2e/node"
	_ "k8s.io/kubernetes/test/e2e/storage"
	_ "k8s.io/kubernetes/test/e2e/storage/external"
)

type request struct {
	Kind    string `json:"kind"`
	Name    string `json:"name,omitempty"`
	State   string `json:"state,omitempty"`
	Message string `json:"message,omitempty"`
	Node    string `json:"node,omitempty"`
}

type reply struct {
	Tests           []string          `json:"tests"`
	NamespacePrefix string            `json:"namespace_prefix"`
	NamespaceLabels map[string]string `json:"namespace_labels"`
	Log             string            `json:"log"`
	LimitSeconds    int               `json:"limit_s"`
}

var (
	runner      = os.NewFile(3, "runner")
	replies     = json.NewDecoder(runner)
	runnerMutex sync.Mutex
	settings    reply // The reply to the request "settings".
	current     reply // The reply to the request "start". Log is empty while no test runs.
)

// ignoredResult takes the place of testing.T. The runner receives the result of each test instead.
type ignoredResult struct{}

func (ignoredResult) Fail() {}

func main() {
	syscall.CloseOnExec(int(runner.Fd()))
	testing.Init()
	config.CopyFlags(config.Flags, flag.CommandLine)
	framework.RegisterCommonFlags(flag.CommandLine)
	framework.RegisterClusterFlags(flag.CommandLine)
	flag.Parse()
	testfiles.AddFileSource(manifests.GetE2ETestingManifestsFS())
	testfiles.AddFileSource(fixtures.GetTestFixturesFS())
	// The in-tree volume drivers would define thousands of tests that never run. With dozens of
	// workers, those definitions exhaust the memory. External drivers use another list of suites.
	testsuites.BaseSuites = nil
	framework.AfterReadingAllFlags(&framework.TestContext)
	framework.TestContext.CreateTestingNS = createNamespace
	framework.TestContext.IPFamily = "ipv4"
	commontest.CurrentSuite = commontest.E2E
	gomega.RegisterFailHandler(framework.Fail)

	settings = send(request{Kind: "settings"})
	suite, reporter := framework.CreateGinkgoConfig()
	suite.SkipStrings = nil
	for _, name := range settings.Tests {
		// Ginkgo matches the pattern against the name of the suite and the name of the test.
		suite.FocusStrings = append(suite.FocusStrings, "^e2e "+regexp.QuoteMeta(name)+"$")
	}
	// AfterReadingAllFlags previews the suite, which would drop nodes that were added earlier.
	ginkgo.BeforeEach(startTest)
	ginkgo.JustAfterEach(reportFailure)
	ginkgo.ReportAfterEach(reportResult)
	ginkgo.RunSpecs(ignoredResult{}, "e2e", suite, reporter, ginkgo.AroundNode(limitTime))
}

func send(message request) (response reply) {
	runnerMutex.Lock()
	defer runnerMutex.Unlock()
	exitOnError(json.NewEncoder(runner).Encode(message))
	exitOnError(replies.Decode(&response))
	return response
}

func exitOnError(err error) {
	if err != nil {
		os.Stderr.WriteString("conformance: " + err.Error() + "\n")
		os.Exit(2)
	}
}

// startTest skips a test that another process has taken. Otherwise, it redirects all output to the
// log file of the test.
func startTest() {
	current = send(request{Kind: "start", Name: ginkgo.CurrentSpecReport().FullText()})
	if current.Log == "" {
		ginkgo.Skip("another process runs this test")
	}
	redirectOutput(current.Log)
}

func redirectOutput(path string) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	exitOnError(err)
	defer file.Close()
	exitOnError(syscall.Dup3(int(file.Fd()), syscall.Stdout, 0))
	exitOnError(syscall.Dup3(int(file.Fd()), syscall.Stderr, 0))
}

// reportFailure lets the runner save the objects of a failed test before the test deletes them.
func reportFailure() {
	if current.Log != "" && ginkgo.CurrentSpecReport().Failed() {
		send(request{Kind: "failure"})
	}
}

func reportResult(report ginkgo.SpecReport) {
	if current.Log == "" {
		return
	}
	current = reply{}
	// Ginkgo would otherwise write the names of the tests that it skips next to this test's log.
	redirectOutput(os.DevNull)
	message := report.Failure.Message + report.Failure.ForwardedPanic
	if report.Failed() {
		message += "\n" + report.Failure.Location.String()
	}
	send(request{Kind: "result", State: report.State.String(), Message: message})
}

func limitTime(ctx context.Context, body func(context.Context)) {
	if current.LimitSeconds > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Duration(current.LimitSeconds)*time.Second)
		defer cancel()
	}
	body(ctx)
}

// createNamespace creates a namespace with the runner's prefix and labels, and reports the node to
// which each of its pods is bound.
func createNamespace(ctx context.Context, baseName string, client kubernetes.Interface, labels map[string]string) (*core.Namespace, error) {
	allLabels := map[string]string{}
	maps.Copy(allLabels, labels)
	maps.Copy(allLabels, settings.NamespaceLabels)
	namespace, err := framework.CreateTestingNS(ctx, settings.NamespacePrefix+baseName, client, allLabels)
	if err != nil {
		return namespace, err
	}
	send(request{Kind: "namespace", Name: namespace.Name})
	// The watch must outlive ctx, which ends when the set-up of the test is complete.
	bound := meta.ListOptions{FieldSelector: "spec.nodeName!=", ResourceVersion: "0"}
	pods, err := client.CoreV1().Pods(namespace.Name).Watch(context.Background(), bound)
	if err != nil {
		return namespace, err
	}
	ginkgo.DeferCleanup(pods.Stop)
	go func() {
		reported := map[string]bool{}
		for event := range pods.ResultChan() {
			if pod, ok := event.Object.(*core.Pod); ok && !reported[pod.Spec.NodeName] {
				reported[pod.Spec.NodeName] = true
				send(request{Kind: "node", Name: namespace.Name, Node: pod.Spec.NodeName})
			}
		}
	}()
	return namespace, nil
}
