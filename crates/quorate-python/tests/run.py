"""Runs the test modules side by side, because they mostly wait."""

import re
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

DEADLINE_SECONDS = 900


def run(module: Path) -> tuple[int, bool]:
    python = [sys.executable, "-B", "-W", "error::RuntimeWarning"]
    # With `--verbose`, the name of each test is printed before it runs.
    command = [*python, "-m", "unittest", "--verbose", module.stem]
    with tempfile.TemporaryFile("w+") as log:
        try:
            ran = subprocess.run(
                command,
                cwd=module.parent,
                stdout=log,
                stderr=log,
                timeout=DEADLINE_SECONDS,
                check=False,
            )
            is_good, end = ran.returncode == 0, ""
        except subprocess.TimeoutExpired:
            is_good, end = False, f"\nkilled after {DEADLINE_SECONDS} s in the last test above"
        log.seek(0)
        output = log.read()
    print(f"{module.name}\n{output}{end}", flush=True)
    count = re.search(r"^Ran (\d+) test", output, re.MULTILINE)
    return int(count[1]) if count else 0, is_good


if __name__ == "__main__":
    with ThreadPoolExecutor(4) as pool:
        results = list(pool.map(run, sorted(Path(__file__).parent.glob("test_*.py"))))
    passed = sum(count for count, is_good in results if is_good)
    is_good = all(is_good for _, is_good in results)
    print(f"test result: {'ok' if is_good else 'FAILED'}. {passed} passed")
    sys.exit(not is_good)
