"""The path of a recorded log with accelerators, and their resource names."""

from pathlib import Path

GPU_LOG = str(Path(__file__).parents[1] / "histories/exports/459e564/gpu")
GPU, TPU = "nvidia.com/gpu", "google.com/tpu"
