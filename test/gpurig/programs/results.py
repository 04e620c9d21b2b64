"""Prints digests of what PyTorch and Triton compute on the card."""

import hashlib

import torch
import triton
import triton.language as tl


@triton.jit
def scaled_sum(x, y, out, size: tl.constexpr):
    at = tl.program_id(0) * size + tl.arange(0, size)
    tl.store(out + at, 3 * tl.load(x + at) + tl.load(y + at))


def show(name, tensor):
    print(name, hashlib.sha256(bytes(tensor.detach().cpu().contiguous().view(torch.uint8).flatten().tolist())).hexdigest())


torch.manual_seed(1)
print("cards", torch.cuda.device_count(), torch.cuda.get_device_name())
a = torch.randn(512, 512, device="cuda", requires_grad=True)
b = torch.randn(512, 512).pin_memory().cuda()
product = a @ b
torch.testing.assert_close(product.cpu(), a.cpu() @ b.cpu(), atol=1e-3, rtol=1e-3)
show("product", product)
product.tanh().sum().backward()
show("gradient", a.grad)

summed = torch.empty_like(b)
scaled_sum[(512,)](a, b, summed, 512)
torch.testing.assert_close(summed, 3 * a.detach() + b)
show("triton", summed)
