"""The programs are hardened, and name the reason when the CPU is too old for them."""

import os
import platform
import re
import subprocess
import unittest

_PROGRAMS = [os.environ[name] for name in ("ETCDD_BINARY", "ETCDDUTL_BINARY")]


def output(*command):
    return subprocess.check_output(command, text=True)


class HardeningTest(unittest.TestCase):
    def test_full_relro_and_position_independence(self):
        for program in _PROGRAMS:
            headers = output("readelf", "--wide", "--dynamic", "--segments", program)
            for pattern in "GNU_RELRO", "BIND_NOW", r"FLAGS_1.*PIE", r"GNU_STACK.* RW ":
                self.assertRegex(headers, pattern)

    def test_our_own_code_has_the_checks(self):
        """The bundled libraries have them anyway, so this reads an archive of ours."""
        build = os.path.join(os.path.dirname(_PROGRAMS[0]), "../..")
        symbols = output("nm", "--undefined-only", f"{build}/server/base/libetcdd_base.a")
        for pattern in "__stack_chk_fail", r"__\w+_chk\n", "__glibcxx_assert_fail":
            self.assertTrue(re.search(pattern, symbols), pattern)

    @unittest.skipUnless(platform.machine() == "x86_64", "only amd64 needs SSE 4.2")
    def test_a_cpu_without_sse_4_2(self):
        for program in _PROGRAMS:
            self.assertIn("etcdd", output("qemu-x86_64", "-cpu", "Nehalem", program, "--help"))
            run = subprocess.run(["qemu-x86_64", "-cpu", "qemu64", program, "--help"],
                                 capture_output=True, text=True, check=False)
            self.assertEqual(run.returncode, 1)
            self.assertIn("lacks SSE 4.2", run.stderr)


if __name__ == "__main__":
    unittest.main()
