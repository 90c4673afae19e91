"""Models with the real libraries of their providers, which talk to the mock in tests/sdk-cases/provider."""

from typing import Any

import httpx2
import pytest
from pydantic_ai.models import Model

from support import PATIENCE_S

NIGHTLY = pytest.mark.providers
APIS = ["chat", *(pytest.param(api, marks=NIGHTLY) for api in ("responses", "anthropic", "google"))]


def model_of(api: str, url: str, **options: Any) -> Model:
    """Each library takes seconds to import, so only the tests that use one do that."""
    # A client without idle connections need not be closed. The mock has no TLS, so it loads no certificates.
    http = httpx2.AsyncClient(
        limits=httpx2.Limits(max_keepalive_connections=0), timeout=PATIENCE_S, trust_env=False, verify=False
    )
    access: dict[str, Any] = {"base_url": url, "api_key": "fake", "http_client": http}
    if api == "anthropic":
        from pydantic_ai.models.anthropic import AnthropicModel
        from pydantic_ai.providers.anthropic import AnthropicProvider

        return AnthropicModel("claude-sonnet-4-6", provider=AnthropicProvider(**access), **options)
    if api == "google":
        from pydantic_ai.models.google import GoogleModel
        from pydantic_ai.providers.google import GoogleProvider

        return GoogleModel("gemini-3-flash-preview", provider=GoogleProvider(**access), **options)
    from pydantic_ai.models.openai import OpenAIChatModel, OpenAIResponsesModel
    from pydantic_ai.providers.openai import OpenAIProvider

    model = OpenAIChatModel if api == "chat" else OpenAIResponsesModel
    return model("gpt-5", provider=OpenAIProvider(**access), **options)
