"""Each rule flags its bad snippets and passes the good ones."""

import subprocess
import sys
import types
import unittest
from pathlib import Path

import exemptions
import graph
import references
import rules
import tidy
from source import Source, inside


def found(path, text, others=()):
    """Names of the rules that a tree of this file (and empty `others`) breaks."""
    tree = tidy.Tree([Source(path, text)] + [Source(other, "") for other in others])
    return {rule for where, _, rule, _ in tidy.violations(tree) if where == path}


def lines(rule, path, text):
    return [line for _, line, _ in rule(Source(path, text))]


class SourceTest(unittest.TestCase):
    def test_comments_and_literals_are_blanked(self):
        code = Source("a.cc", '''
x = "assert(1)"; // assert(2)
/* assert(3)
   assert(4) */ y = 1'000'000; z = '"'; assert(5);
r = R"(assert(6) " )"; q = '\\''; s = "\\"assert(7)";
''').code
        self.assertEqual(code.count("assert"), 1)
        self.assertIn("assert(5)", code)
        self.assertIn("1'000'000", code)

    def test_line_numbers_survive_blanking(self):
        self.assertEqual(lines(rules.banned_calls, "raft/a.cc", "/*\n\n*/\nassert(x);\n"), [4])

    def test_inside(self):
        self.assertTrue(inside("a/b/c.cc", ["a/"]))
        self.assertTrue(inside("a/rocks_x.cc", ["a/rocks_*"]))
        self.assertTrue(inside("a/b.cc", ["a/b.cc"]))
        self.assertFalse(inside("ab/c.cc", ["a/", "a/b.cc", "ab/c"]))


class IncludeTest(unittest.TestCase):
    def allowed(self, path, *targets):
        for target in targets:
            text = f'#include "{target}"\n' if target[0] != "<" else f"#include {target}\n"
            self.assertEqual(lines(rules.include_direction, path, text), [], (path, target))

    def refused(self, path, *targets):
        for target in targets:
            text = f'#include "{target}"\n' if target[0] != "<" else f"#include {target}\n"
            self.assertEqual(lines(rules.include_direction, path, text), [1], (path, target))

    def test_the_floor_sees_nothing_above(self):
        self.allowed("server/base/log.cc", "server/base/log.h", "absl/time/time.h", "<string>",
                     "<spdlog/logger.h>")
        self.refused("server/base/log.cc", "raft/raft.h", "proto/rpc.pb.h",
                     "server/config/config.h",
                     "<rocksdb/db.h>", "<google/protobuf/message.h>")
        self.refused("server/base/strand.cc", "<spdlog/logger.h>")

    def test_siblings_do_not_see_each_other(self):
        for path in ("raft/a.cc", "wal/a.cc", "snap/a.cc"):
            self.allowed(path, "server/base/check.h", "proto/raft.pb.h", path[:-3] + ".h")
        self.refused("raft/a.cc", "wal/wal.h", "snap/snapshotter.h", "mvcc/store/store.h",
                     "server/config/config.h")
        self.refused("wal/a.cc", "raft/raft.h", "snap/snapshotter.h", "server/member/etcd_server.h")
        self.refused("snap/a.cc", "raft/raft.h", "wal/wal.h", "mvcc/backend/backend.h")
        self.refused("mvcc/store/store.cc", "raft/raft.h", "server/lease/lessor.h")
        self.allowed("mvcc/store/store.cc", "mvcc/backend/backend.h", "server/base/check.h")
        self.refused("mvcc/backend/overlay.cc", "mvcc/store/store.h")
        self.refused("server/lease/lessor.cc", "server/auth/auth_store.h", "mvcc/store/store.h")
        self.refused("server/consensus/raft_loop.cc", "mvcc/store/store.h",
                     "server/member/etcd_server.h")

    def test_the_facade_and_the_rim(self):
        self.allowed("server/member/etcd_server.cc", "server/apply/applier.h",
                     "server/config/config.h", "server/consensus/raft_loop.h", "mvcc/store/store.h")
        self.refused("server/member/etcd_server.cc", "server/rpc/call.h", "server/net/listener.h",
                     "server/daemon/daemon.h")
        self.allowed("server/rpc/kv_service.cc", "server/member/local_member.h")
        self.refused("server/rpc/kv_service.cc", "server/member/etcd_server.h")
        self.allowed("server/rpc/services.cc", "server/member/etcd_server.h")
        self.refused("server/rpc/kv_service.cc", "server/net/listener.h", "<boost/asio.hpp>")
        self.allowed("server/net/a.cc", "server/rpc/call.h", "<nghttp2/nghttp2.h>")
        self.refused("server/net/a.cc", "server/rpc/kv_service.h", "server/member/etcd_server.h",
                     "server/http/gateway.h")
        self.allowed("cmd/etcdd/main.cc", "server/daemon/daemon.h", "<CLI/CLI.hpp>")
        self.allowed("server/daemon/daemon.cc", "server/daemon/daemon.h", "server/net/listener.h",
                     "server/rpc/dispatch.h", "server/member/etcd_server.h", "<boost/asio.hpp>")
        self.refused("server/rpc/kv_service.cc", "server/daemon/daemon.h")
        self.refused("server/daemon/daemon.cc", "tests/support/fake_clock.h", "<grpcpp/grpcpp.h>")
        self.refused("server/config/config.cc", "<yaml-cpp/yaml.h>")

    def test_an_inner_folder_of_server_must_be_named(self):
        self.allowed("server/rpc/audit/a.cc", "server/rpc/call.h")
        self.allowed("server/daemon/a.cc", "server/rpc/audit/queue.h")
        self.refused("server/rpc/a.cc", "server/rpc/audit/queue.h", "server/backup/replay/a.h")
        self.refused("server/http/a.cc", "server/rpc/audit/queue.h")
        self.refused("raft/a.cc", "server/metrics/top/sketch.h")

    def test_third_party_has_its_place(self):
        self.allowed("mvcc/backend/rocks_backend.cc", "<rocksdb/db.h>")
        self.refused("mvcc/store/store.cc", "<rocksdb/db.h>")
        self.refused("mvcc/backend/overlay.cc", "<rocksdb/db.h>")
        self.allowed("tests/integration/a.cc", "<grpcpp/grpcpp.h>", "server/net/listener.h")
        self.refused("server/net/a.cc", "<grpcpp/grpcpp.h>", "<gtest/gtest.h>")
        self.allowed("server/auth/jwt_token.cc", "<openssl/evp.h>")
        self.refused("server/apply/applier.cc", "<openssl/evp.h>", "<boost/asio.hpp>")

    def test_third_party_may_stand_in_quotes(self):
        self.allowed("server/net/a.cc", "boost/asio/buffer.hpp")
        self.refused("server/apply/a.cc", "boost/asio/buffer.hpp", "rocksdb/db.h")
        self.assertNotIn("include_exists", found("tests/a.cc", '#include "gtest/gtest.h"\n'))

    def test_an_unknown_folder_must_enter_the_graph(self):
        self.assertIsNone(graph.zone_of("server/unheard/a.cc"))
        self.refused("server/unheard/a.cc", "server/base/check.h")

    def test_raft_is_pure(self):
        for target in ("<thread>", "<mutex>", "<chrono>", "<sys/socket.h>", "<unistd.h>"):
            self.assertEqual(lines(rules.raft_is_pure, "raft/a.h", f"#include {target}\n"), [1])
        for target in ("absl/synchronization/mutex.h", "server/base/clock.h"):
            self.assertEqual(lines(rules.raft_is_pure, "raft/a.h", f'#include "{target}"\n'), [1])
        self.assertEqual(lines(rules.raft_is_pure, "raft/a.h",
                               '#include <map>\n#include "server/base/check.h"\n'), [])
        self.assertEqual(lines(rules.raft_is_pure, "wal/a.h", "#include <thread>\n"), [])

    def test_include_from_root(self):
        self.assertEqual(lines(rules.include_from_root, "raft/a.cc", '#include "a.h"\n'), [1])
        self.assertEqual(lines(rules.include_from_root, "raft/a.cc",
                               "#include <absl/time/time.h>\n"), [1])
        self.assertEqual(lines(rules.include_from_root, "raft/a.cc", '#include "raft/a.h"\n'), [])

    def test_include_order(self):
        def late(*targets):
            text = "".join(f'#include "{target}"\n' if target else "\n" for target in targets)
            return lines(rules.include_order, "wal/m.cc", text)
        self.assertEqual(late("wal/m.h", "absl/time/time.h", "wal/a.h", "wal/b.h"), [])
        self.assertEqual(late("wal/b.h", "", "wal/a.h"), [])
        self.assertEqual(late("wal/a.h", "wal/c.h", "wal/b.h"), [3])

    def test_own_header_first(self):
        late = '#include <map>\n\n#include "raft/a.h"\n'
        early = '#include "raft/a.h"\n\n#include <map>\n'
        self.assertIn("own_header_first", found("raft/a.cc", late, ["raft/a.h"]))
        self.assertNotIn("own_header_first", found("raft/a.cc", early, ["raft/a.h"]))
        self.assertNotIn("own_header_first", found("raft/a.cc", "#include <map>\n"))

    def test_include_exists(self):
        text = '#include "raft/b.h"\n'
        self.assertIn("include_exists", found("raft/a.cc", text))
        self.assertNotIn("include_exists", found("raft/a.cc", text, ["raft/b.h"]))
        self.assertNotIn("include_exists", found("raft/a.cc", '#include "proto/kv.pb.h"\n'))


class FormTest(unittest.TestCase):
    def test_pragma_once(self):
        self.assertIn("pragma_once", found("raft/a.h", "int x;\n"))
        self.assertNotIn("pragma_once", found("raft/a.h", "#pragma once\n"))
        self.assertNotIn("pragma_once", found("raft/a.cc", "int x;\n"))

    def test_columns_count_letters_not_bytes(self):
        self.assertEqual(lines(rules.columns, "raft/a.h", "x" * 101 + "\n"), [1])
        self.assertEqual(lines(rules.columns, "raft/a.h", "ü" * 100 + "\n"), [])
        self.assertEqual(lines(rules.columns, "README.md", "x" * 300 + "\n"), [])

    def test_file_lines(self):
        self.assertIn("file_lines", found("raft/a.h", "\n" * 601))
        self.assertNotIn("file_lines", found("raft/a.h", "\n" * 600))

    def test_blanks(self):
        self.assertEqual(lines(rules.blanks, "raft/a.h", "a \nb\n\tc\nd"), [1, 3, 4])
        self.assertEqual(lines(rules.blanks, "raft/a.h", "a\n\nb\n"), [])

    def test_unfinished(self):
        for word in ("TODO", "FIXME", "XXX", "HACK"):
            self.assertIn("unfinished", found("raft/a.cc", f"// {word}: later\n"))
        self.assertNotIn("unfinished", found("raft/a.cc", '"/tmp/etcdd-XXXXXX"\n'))

    def test_machine_path(self):
        self.assertIn("machine_path", found("docs/a.md", "see /wor" + "k/main\n"))
        self.assertNotIn("machine_path", found("docs/a.md", "see network/work/ and ./work/x\n"))

    def test_every_source_in_a_target(self):
        cc = Source("raft/a.cc", "")
        inner = Source("mvcc/backend/b.cc", "")

        def missing(*cmake):
            tree = tidy.Tree([cc, inner] + list(cmake))
            return [path for path, _, _ in rules.every_source_in_a_target(tree)]

        self.assertEqual(missing(), ["raft/a.cc", "mvcc/backend/b.cc"])
        self.assertEqual(missing(Source("raft/CMakeLists.txt", "add_library(a a.cc)\n"),
                                 Source("mvcc/CMakeLists.txt", "SOURCES\n  backend/b.cc\n")), [])
        self.assertEqual(missing(Source("raft/CMakeLists.txt", "# a.cc\n"),
                                 Source("CMakeLists.txt",
                                        "${PROJECT_SOURCE_DIR}/mvcc/backend/b.cc\n")),
                         ["raft/a.cc"])

    def test_every_folder_has_a_readme(self):
        bare = tidy.Tree([Source("raft/a.cc", "")])
        self.assertEqual([p for p, _, _ in rules.every_folder_has_a_readme(bare)],
                         ["raft/README.md"])
        good = tidy.Tree([Source("raft/a.cc", ""), Source("raft/README.md", "")])
        self.assertEqual(list(rules.every_folder_has_a_readme(good)), [])


class PythonImportsTest(unittest.TestCase):
    def test_no_file_imports_a_test(self):
        for text in "import b_test\n", "from b_test import c\n", "if c:\n    import b_test as b\n":
            self.assertEqual(found("tests/a.py", text), {"no_import_of_a_test"}, text)
        for text in "import b_tests\n", "from b import c_test\n", "# import b_test\n":
            self.assertEqual(found("tests/a.py", text), set(), text)

    def resolves(self, *modules):
        tree = tidy.Tree([Source("tests/a.py", "import os\nfrom b import c\n"),
                          Source("pyrightconfig.json", '{"extraPaths": ["shared"]}\n'),
                          *(Source(module, "") for module in modules)])
        return all(rule != "editor_finds_imports" for _, _, rule, _ in tidy.violations(tree))

    def test_a_module_is_in_the_same_folder_or_in_a_shared_one(self):
        self.assertTrue(self.resolves("tests/b.py", "other/b.py"))
        self.assertTrue(self.resolves("shared/b.py"))
        self.assertFalse(self.resolves("other/b.py"))

    def test_a_name_means_one_module(self):
        self.assertFalse(self.resolves("tests/b.py", "shared/b.py"))


class ReferencesTest(unittest.TestCase):
    PAGES = [
        Source("docs/spec/behaviour.md", "## 1. Keys\n\n- KV-001 One.\n- KV-003 Three.\n"),
        Source("docs/architecture.md", "| D6 | RocksDB |\n"),
        Source("docs/adr/0003-jemalloc.md", "# Why\n## Time, and memory\n"),
        Source("tests/raft/rules.md", "| R7 an old leader | test |\n"),
    ]

    def missing(self, path, text):
        tree = tidy.Tree([Source(path, text)] + self.PAGES, ["tests/x/testdata/facts.tsv"])
        return [line for where, line, _ in references.references(tree) if where == path]

    def test_what_exists(self):
        for text in ("KV-001, KV-003", "KV-001, 003", "SHA-256", "behaviour.md section 1",
                     "docs/spec/behaviour.md", "architecture.md D6", "ADR 0003", "`adr/0003`",
                     "facts.tsv", "R7", "$work/rates.tsv", "https://a.b/c.md"):
            self.assertEqual(self.missing("raft/a.h", f"// {text}\n"), [], text)

    def test_what_does_not(self):
        for text in ("KV-002", "KV-001..004", "KV-001, 002", "speed.md", "docs/behaviour.md",
                     "behaviour.md section 2", "architecture.md D7", "ADR 0004", "`adr/0004`",
                     "others.tsv", "R8"):
            self.assertEqual(self.missing("raft/a.h", f"\n// {text}\n"), [2], text)

    def test_files_that_pages_name(self):
        self.assertEqual(self.missing("docs/a.md", "`docs/a.md`, `<x/y.h>`\n"), [])
        self.assertEqual(self.missing("docs/a.md", "see `raft/gone.h`\n"), [1])
        self.assertEqual(self.missing("raft/a.h", '#include "absl/time/time.h"\n'), [])

    def test_headers_that_comments_name(self):
        self.assertEqual(self.missing("raft/a.h", "// raft/a.h, and RocksDB's db/b.h\n"), [])
        self.assertEqual(self.missing("raft/a.h", "// see wal/a.h\n"), [1])
        self.assertEqual(self.missing("raft/a.h", '#include "absl/a.h"\n'), [])

    def test_links(self):
        for link in ("spec/behaviour.md", "spec", "adr/0003-jemalloc.md#why",
                     "adr/0003-jemalloc.md#time-and-memory", "https://a.b/c#d"):
            self.assertEqual(self.missing("docs/a.md", f"[x]({link})\n"), [], link)
        for link in ("b.png", "../spec", "spec/b.txt#here", "#here",
                     "adr/0003-jemalloc.md#how"):
            self.assertEqual(self.missing("docs/a.md", f"[x]({link})\n"), [1], link)

    def test_headings(self):
        self.assertEqual(self.missing("docs/a.md", "# Here\n[x](#here)\n"), [])
        for heading, lines in ("Time,\n// and memory", []), ("How", [1]):
            text = f'// `0003-jemalloc.md`, "{heading}"\n'
            self.assertEqual(self.missing("raft/a.h", text), lines)


class BannedCallsTest(unittest.TestCase):
    BAD = [
        ("server/member/a.cc", "return overview->last().summary().empty();"),
        ("server/http/a.cc", "text = absl::HexStringToBytes(digits);"),
        ("raft/a.cc", "std::this_thread::sleep_for(x);"), ("tests/raft/a.cc", "usleep(10);"),
        ("tests/e2e/a.cc", "absl::SleepFor(x);"), ("wal/a.cc", "::sleep(1);"),
        ("server/a.cc", "int x = rand();"), ("tests/a.cc", "std::random_device d;"),
        ("server/a.cc", "std::mt19937_64 r;"), ("server/a.cc", "time(NULL)"),
        ("server/a.cc", "std::time(nullptr)"), ("server/a.cc", "absl::Now()"),
        ("tests/mvcc/a.cc", "std::chrono::steady_clock::now()"),
        ("server/a.cc", "std::chrono::system_clock::now()"), ("server/a.cc", "assert(x);"),
        ("tests/a.cc", "  assert (x);"), ("server/a.cc", "std::cout << 1;"),
        ("server/a.cc", 'fprintf(stderr, "");'), ("tests/a.cc", "using namespace std;"),
        ("server/a.cc", "abort();"), ("server/a.cc", "std::abort();"),
        ("cmd/etcdd/a.cc", "std::abort();"), ("server/a.cc", "exit(1);"),
        ("wal/a.cc", "int f = open(p, O_RDONLY);"), ("wal/a.cc", "::open(p, 0);"),
        ("wal/a.cc", 'fopen(p, "r");'), ("wal/a.cc", "std::ifstream in(p);"),
        ("snap/a.cc", "std::filesystem::remove(p);"), ("server/a.cc", "std::mutex m;"),
        ("raft/a.cc", "throw 1;"), ("tests/a.cc", "TEST(A, DISABLED_b) {}"),
        ("tests/a.cc", "GTEST_SKIP();"),
    ]
    GOOD = [
        ("raft/a.cc", "static_assert(sizeof(x) == 8);"), ("raft/a.cc", "Operand(); operand(1);"),
        ("wal/a.cc", "fs->Open(path); file.open(p); File::open(p); reopen(x); is_open();"),
        ("server/a.cc", "snprintf(b, 1, x); runtime(0); clock->Now(); uptime(0);"),
        ("server/a.cc", "// time(NULL)"), ("server/a.cc", 'Log("assert(x)");'),
        ("server/base/clock.cc", "std::chrono::steady_clock::now();"),
        ("server/base/check.cc", "std::abort();"), ("cmd/etcdd/main.cc", "std::cout << 1;"),
        ("server/daemon/daemon.cc", "std::exit(1);"), ("tests/bench/a.cc", "absl::Now();"),
        ("server/base/disk/posix_file_system.cc", "open(p, 0);"),
        ("tests/a.cc", "std::mutex m; std::ifstream in(p);"), ("raft/a.cc", "using std::move;"),
        ("server/a.cc", "stream.abort(); transaction->abort();"),
    ]

    def test_bad(self):
        for path, text in self.BAD:
            self.assertEqual(lines(rules.banned_calls, path, text + "\n"), [1], (path, text))

    def test_good(self):
        for path, text in self.GOOD:
            self.assertEqual(lines(rules.banned_calls, path, text + "\n"), [], (path, text))

    def test_every_ban_has_a_bad_snippet(self):
        for pattern, _, instead in rules._BANNED:
            self.assertTrue(any(pattern.search(text) for _, text in self.BAD), instead)


class AdviceTest(unittest.TestCase):
    def test_risky_commands_are_printed_from_one_place(self):
        text = '// `rm x`\nSay("run `etcdctl "\n"member remove 1`");\nSay("`etcddutl check`");\n'
        self.assertEqual(lines(rules.advice_in_one_place, "server/a.cc", text), [2])
        self.assertEqual(lines(rules.advice_in_one_place, "server/health/advice.cc", text), [])

    def test_advice_for_the_archive_and_in_words_counts_too(self):
        text = ('Say("run `backup accept-loss`");\nSay("`etcdctl member update ", id);\n'
                'Say("or restore a "\n"backup");\nSay("see `etcddutl backup list`");\n')
        self.assertEqual(lines(rules.advice_in_one_place, "server/a.cc", text), [1, 2, 3])

    def test_each_remedy_has_a_test(self):
        tree = types.SimpleNamespace(sources=[
            Source(rules._ADVICE, "enum class Remedy {\n  kFailOver,\n  kNew,\n};"),
            Source(rules._ADVICE_TEST, "def test_fail_over(self):")])
        self.assertEqual([text[:4] for _, _, text in rules.every_remedy_is_run(tree)], ["kNew"])


class ExemptionTest(unittest.TestCase):
    def test_an_exemption_hides_its_violation_only(self):
        violations = [("a/x.cc", 1, "columns", "t"), ("a/x.cc", 2, "blanks", "t"),
                      ("b.cc", 1, "columns", "t")]
        self.assertEqual(tidy.apply_exemptions(violations, [("columns", "a/", "why")]),
                         violations[1:])

    def test_an_unneeded_exemption_is_reported(self):
        left = tidy.apply_exemptions([], [("columns", "a/", "why")])
        self.assertEqual([rule for _, _, rule, _ in left], ["exemptions"])

    def test_each_has_a_reason_and_a_rule(self):
        names = {rule.__name__ for rule in
                 rules.SOURCE_RULES + rules.SOURCE_IN_TREE_RULES + rules.TREE_RULES}
        for rule, _, reason in exemptions.EXEMPTIONS:
            self.assertIn(rule, names)
            self.assertTrue(reason)


class LintTest(unittest.TestCase):
    def test_fails_in_a_clone_without_the_base_commit(self):
        lint = Path(__file__).with_name("lint.py")
        done = subprocess.run([sys.executable, "-B", lint, "--base", "0" * 40],
                              capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 1)
        self.assertIn("git fetch --unshallow", done.stderr)


if __name__ == "__main__":
    unittest.main()
