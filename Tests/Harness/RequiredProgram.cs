namespace AspireRedis.Harness;

/// <summary>A program that some tests need in addition to the .NET SDK and Redis.</summary>
public enum RequiredProgram
{
    Chromium,
    PostgreSql,
    Python,
    NodeJs,
    Fuzzer,
    Spin,
    CCompiler,
}
