"""Starts other processes in Python's ways, and prints only what is the same on every Linux."""

import concurrent.futures
import multiprocessing
import subprocess
import sys

if __name__ == "__main__":
    print(subprocess.run(["tr", "a-z", "A-Z"], input=b"x" * 200_000, capture_output=True).stdout.count(b"X"))
    print(subprocess.run([sys.executable, "-S", "-c", "raise SystemExit(4)"]).returncode)
    with concurrent.futures.ThreadPoolExecutor(3) as threads:
        print(list(threads.map(lambda n: subprocess.getoutput(f"echo {n}"), range(5))))
    for method in ("fork", "spawn"):
        with multiprocessing.get_context(method).Pool(2) as pool:
            print(method, pool.map(abs, range(-3, 3)))
