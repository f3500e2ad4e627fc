using System.Runtime.CompilerServices;

namespace AspireRedis.Shop.Tests.Support;

/// <summary>Marks a test that needs Docker Compose and the images of <c>deploy/compose</c>. It is skipped without them.</summary>
[AttributeUsage(AttributeTargets.Method)]
internal sealed class ComposeFactAttribute : FactAttribute
{
    public ComposeFactAttribute([CallerFilePath] string? file = null, [CallerLineNumber] int line = -1)
        : base(file, line) => Skip = ReasonToSkip;

    public static string? ReasonToSkip => Environment.GetEnvironmentVariable("COMPOSE_TESTS") == "1" ? null
        : "This test needs Docker Compose. Run it with 'eng/container-engine --shop ./test --filter Shop.Tests.Deployment'.";
}

/// <inheritdoc cref="ComposeFactAttribute"/>
[AttributeUsage(AttributeTargets.Method)]
internal sealed class ComposeTheoryAttribute : TheoryAttribute
{
    public ComposeTheoryAttribute([CallerFilePath] string? file = null, [CallerLineNumber] int line = -1)
        : base(file, line) => Skip = ComposeFactAttribute.ReasonToSkip;
}
