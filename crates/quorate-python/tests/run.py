"""Runs the test modules side by side, because they mostly wait."""

import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path


def run(module: Path) -> tuple[int, bool]:
    command = [sys.executable, "-B", "-W", "error::RuntimeWarning", "-m", "unittest", module.stem]
    ran = subprocess.run(
        command, cwd=module.parent, capture_output=True, text=True, timeout=1200, check=False
    )
    print(f"{module.name}\n{ran.stdout}{ran.stderr}", flush=True)
    count = re.search(r"^Ran (\d+) test", ran.stderr, re.MULTILINE)
    return int(count[1]) if count else 0, ran.returncode == 0


if __name__ == "__main__":
    with ThreadPoolExecutor(4) as pool:
        results = list(pool.map(run, sorted(Path(__file__).parent.glob("test_*.py"))))
    passed = sum(count for count, is_good in results if is_good)
    is_good = all(is_good for _, is_good in results)
    print(f"test result: {'ok' if is_good else 'FAILED'}. {passed} passed")
    sys.exit(not is_good)
